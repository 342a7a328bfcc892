/* MCP servers of others, unchanged: programs that speak MCP on standard input and output. The file
 * that desktop clients have ("mcpServers") names them: doc/gateway.md.
 *
 * What they offer is in the catalog as soon as they told it. A client's session gets a process of
 * its own at its first call, so that two clients never share what a server remembers, at one node
 * of the cluster (provider/provider.h, struct provider_memory). `shared` ones have one process for
 * all at each node, `cluster` ones in the whole cluster, and `user` ones for each principal. */
#ifndef UPSTREAM_UPSTREAM_H
#define UPSTREAM_UPSTREAM_H

#include <stdint.h>

#include "base/status.h"
#include "mcp/catalog.h"
#include "metrics/upstream_stats.h"
#include "provider/provider.h"

struct servers;
struct uv_loop_s;

enum { SERVERS_WHY_MAX = 1024 };

/* How much it matters to who reads the log. */
enum servers_weight { SERVERS_INFO, SERVERS_NOTICE, SERVERS_WARNING };

struct servers_ops {
	void *arg;
	void (*log)(void *arg, enum servers_weight weight, const char *text);
	void (*changed)(void *arg, const char *list); /* "tools", "resources", "prompts" */
	void (*updated)(void *arg, const char *uri);  /* of a resource */
	/* Find out what other nodes know that it offers, for servers_learn(); and see to it that it
	 * lives somewhere, if it has one process in the whole cluster. here: it does. Asked for
	 * often. */
	void (*settle)(void *arg, struct provider *p, const char *name, bool here);
	/* ... and this is what it offers, as it told this node. Borrowed. */
	void (*told)(void *arg, const char *name, json_t *lists);
	int64_t (*now_us)(void *arg); /* a monotonic clock */
};

/* Properties of the node that affect how the configuration file is interpreted. */
struct servers_options {
	bool local; /* loopback-only `erlmcp serve` or `erlmcp stdio`, which has a single user */
	const char *default_state; /* for entries without "state"; borrowed; NULL: "session" */
};

/* Return whether text is a valid value of an upstream's "state". */
bool servers_is_state(const char *text);

/* Read the file. Nothing runs yet but a guard, which ends what is left when this process is killed:
 * so do it before there is much memory. log: what is passed over. ST_INVALID, ST_NOMEM: why names
 * the file, the server and the rule. */
CHECKED enum status servers_open(const char *path, const struct servers_options *options,
                                 const struct servers_ops *ops, struct servers **ret,
                                 char why[SERVERS_WHY_MAX]);
/* From now on they run on this loop, whose thread calls all that follows. */
void servers_run_on(struct servers *all, struct uv_loop_s *loop, const struct servers_ops *ops,
                    struct catalog *into);
/* Append what they tell clients at the beginning, behind what is there. */
void servers_put_instructions(const struct servers *all, struct buf *b);
/* Some ten times a second. */
void servers_tick(struct servers *all);
/* What a server offers, as it told another node; NULL: nobody knows. Borrowed. */
void servers_learn(struct provider *p, json_t *lists);
/* Was that asked for all of them? */
bool servers_are_known(const struct servers *all);
/* Return whether sessionless (2026-07-28) clients must be declined because an upstream keeps state
 * per session. If so, ret_why receives the error message for the client. */
bool servers_require_sessions(const struct servers *all, char ret_why[SERVERS_WHY_MAX]);
/* This client wants to hear when a resource changes, or not any more. */
void servers_watch(struct servers *all, const struct call_owner *c, const char *uri, bool wanted);
/* What is measured of them; ret has room for all that there may be. Returns how many. */
size_t servers_figures(struct servers *all, struct upstream_figures ret[UPSTREAMS_MAX]);
/* End all processes; nobody asks for anything any more. */
void servers_close(struct servers *all);
void servers_free(struct servers *all); /* once the loop has ended; works on NULL */

#endif
