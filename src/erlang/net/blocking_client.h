/* Blocking Erlang distribution client, used by bin/erl.
 *
 * The client neither listens nor registers with EPMD. Each call runs a private event loop until it
 * completes or times out. It is meant for command-line programs and must not be used inside a
 * node. */
#ifndef ERLANG_NET_BLOCKING_CLIENT_H
#define ERLANG_NET_BLOCKING_CLIENT_H

#include <stddef.h>

#include "erlang/net/net.h"
#include "lib/base/status.h"
#include "lib/net/tls.h"

struct arena;
struct term;
struct dist_client;

/* Identity and settings of a blocking Erlang distribution client. */
struct dist_client_config {
	const char *name; /* the client's own node name */
	bool short_names;
	const char *cookie;
	uint16_t epmd_port;
	/* Paths that must outlive the client. There are none if cert is NULL or empty. Failed
	 * TLS handshakes are reported on stderr. */
	struct tls_files tls;
	uint16_t node_port;          /* if epmd_port is 0: the port on which all nodes listen */
	const char *previous_cookie; /* see net_config; may be NULL */
	/* Return true if a node on another host that does not encrypt must be rejected. It may
	 * block, and is called at most once. If it is NULL, such nodes are accepted. */
	bool (*requires_encryption)(const void *arg);
	const void *arg;
};

/* Create a blocking Erlang distribution client, to be released with dist_client_close(). On
 * failure, returns the error status and writes a message to errbuf. */
CHECKED enum status dist_client_open(const struct dist_client_config *config,
                                     struct dist_client **ret, char *errbuf, size_t errbuf_size);

/* Close all connections, wait until they are closed and free the client, which may be NULL. */
void dist_client_close(struct dist_client *client);

/* Make the client ping the node while it waits, and give up once nothing has arrived for limit_ms.
 * That covers a node that is frozen or cut off, and a name that does not resolve, whereas a node
 * that is still working has a call's whole timeout. The client must talk to only one node. */
void dist_client_limit_silence(struct dist_client *client, unsigned limit_ms);
/* Return whether that has happened. All later operations then fail at once. */
bool dist_client_has_given_up(const struct dist_client *client);

/* Ping an Erlang node, like net_adm:ping/1, and wait for the result. Returns true if the node
 * replies. */
bool dist_client_ping(struct dist_client *client, const char *node);

/* A remote call of module:function(args) on an Erlang node, for dist_client_rpc(). */
struct dist_client_call {
	const char *node;
	const char *module;
	const char *function;
	const struct term *args; /* a proper list */
	unsigned timeout_ms;
};

/* Call a remote function, like rpc:call/5, and wait for the result, which is allocated from arena.
 * Returns ST_CLOSED if the connection fails or the call times out, ST_TIMEOUT if the client has
 * given up, and ST_NOMEM or ST_LIMIT if the result cannot be stored. */
CHECKED enum status dist_client_rpc(struct dist_client *client, const struct dist_client_call *call,
                                    struct arena *arena, const struct term **ret);

/* List the nodes registered with EPMD on host, like net_adm:names/1. Stores up to cap entries in
 * ret and their count in *ret_n. Returns ST_NOT_FOUND if EPMD does not respond. */
CHECKED enum status dist_client_epmd_names(struct dist_client *client, const char *host,
                                           struct net_epmd_entry *ret, size_t cap, size_t *ret_n);

/* Store the names of up to cap connected nodes in ret, like nodes(connected), and return their
 * count. */
size_t dist_client_nodes(const struct dist_client *client, char ret[][NET_NAME_MAX], size_t cap);

#endif
