/* Private declarations shared by the implementation of upstream.h:
 *
 *   config.c             configuration file parser
 *   config_http.c        settings of HTTP upstreams
 *   config_keys.c        key validation and tool filters
 *   reload.c             configuration reload
 *   upstream.c           discovery, and assignment of instances to clients
 *   catalog.c            catalog entries of an upstream
 *   stats.c              statistics
 *   instance.c           one process or HTTP session
 *   transport.h          stdio and HTTP transports
 *   calls.c              calls in flight and input requests
 *   isolation.c          which clients may use an instance and receive its messages
 *   mcp/client/client.h  client side of the MCP protocol */
#ifndef UPSTREAM_INTERNAL_H
#define UPSTREAM_INTERNAL_H

#include "base/queue.h"
#include "mcp/client/http.h"
#include "upstream/upstream.h"

struct child_guard;
struct credentials;
struct file_watch;
struct http_pool;
struct mcp_client;
struct transport;

enum {
	SERVER_NAME_MAX = 128,      /* bytes */
	SERVER_WORDS_MAX = 256,     /* entries in argv, and in the environment */
	SERVER_INSTANCES_MAX = 256, /* concurrent processes per upstream */
	SERVER_SESSIONS_MAX =
	    4096, /* running or stopped instances per upstream */
	SERVER_IDLE_MS = 1800000,    /* an unshared instance is stopped when idle this long */
	SERVER_LINES_MAX = 20,       /* output lines logged per window */
	SERVER_LINES_MS = 10000,     /* window of the log rate limit */
	SERVER_SAID_MAX = 1 << 20,   /* largest output budget, in bytes per tick */
	SERVER_SAID_MIN = 1 << 15,   /* smallest output budget, in bytes per tick */
	SERVER_PAUSE_MAX_MS = 60000, /* longest delay between start attempts */
	SERVER_LOOK_MS = 300000,     /* interval for refetching an HTTP upstream's lists */
	SERVER_INSTRUCTIONS_MAX = 16 << 10, /* bytes; sent to every client */
	SERVER_HIDDEN_MAX = 1024,           /* unlisted resources; the newest are kept */
};

/* All upstream MCP servers of a node, and the resources they share. */
struct servers {
	struct servers_options options;
	struct servers_ops ops;
	struct uv_loop_s *loop;
	struct child_guard *guard;
	struct http_pool *pool; /* for HTTP upstreams; NULL until first needed */
	struct catalog *catalog;
	char *path;           /* configuration file; owned */
	json_t *file;         /* parsed configuration; owned */
	struct queue servers; /* includes removed upstreams, which may still be referenced */
	struct file_watch *watch;
	int64_t looked_ms; /* last check of the configuration file */
	int64_t lived_ms;  /* used to detect event loop stalls */
};

/* Exponential backoff state for restarting a failed upstream. */
struct retry {
	unsigned failures; /* consecutive failures */
	int64_t again_ms;
	char why[SERVERS_WHY_MAX]; /* cause of the last failure */
};

/* Configuration and runtime state of one MCP server behind the gateway. */
struct server {
	struct provider provider; /* must be first */
	struct provider_memory memory;
	struct queue link;
	struct servers *all;
	bool gone;                        /* no longer in the configuration file */
	char *name;                       /* key in the configuration file; owned */
	json_t *entry;                    /* JSON entry in the configuration file; owned */
	char *prefix;                     /* prepended to tool and prompt names; owned */
	char *argv[SERVER_WORDS_MAX + 1]; /* owned, as are env and cwd */
	char *env[SERVER_WORDS_MAX + 1];
	char *dir;                       /* working directory, or NULL to inherit the node's */
	char *url;                       /* owned; NULL for a stdio upstream */
	enum mcp_http_kind kind;         /* HTTP transport variant */
	struct credentials *credentials; /* HTTP only; holds a reference */
	bool forward_roots;              /* the upstream may request its client's roots */
	int64_t time_ms;                 /* limit for each call and for startup */
	uint64_t memory_max;             /* per-process limit in bytes, or 0 for no limit */
	bool per_user;                   /* one instance per principal */
	bool sessionless;                /* its last handshake over HTTP created no session */
	bool shared;                     /* all clients of a node share one instance */
	bool common;                     /* one instance in the whole cluster; implies shared */
	bool here;                       /* this node owns the cluster-wide instance */
	bool asked;                      /* the lookup of lists known to other nodes has finished */
	bool own;                        /* this node fetched the lists from the upstream itself */

	json_t *told;              /* unfiltered tool, resource and prompt lists; owned; NULL until known */
	int64_t looked_ms;         /* when the lists were last requested */
	size_t found[OFFER_KINDS]; /* listed catalog entries, by kind */
	json_t *instructions;      /* string from initialize, or NULL; owned */
	json_t *hidden;            /* resources created for individual clients; owned */
	struct retry retry;        /* for failures during startup */
	struct queue instances;    /* least recently used first */
	unsigned n_instances;

	/* from serverInfo; for the next fields, see metrics/upstream_stats.h */
	char version[64];
	char why[256];
	char said[256];
	uint64_t restarts;
	struct histogram times;
	enum upstream_state state;
	int64_t since_ms;
	unsigned lines;   /* output lines in the current rate limit window */
	int64_t lines_ms; /* start of that window */
};

/* One process of a stdio upstream, or one session with an HTTP upstream. The struct outlives the
 * process or session, so that its client can be notified of lost state after a restart. */
struct instance {
	struct queue link;
	struct server *server;
	struct call_owner owner;
	bool taken;                  /* owner is set; false for a spare or shared instance */
	struct transport *transport; /* NULL while stopped */
	struct mcp_client *client;
	bool ready;
	bool turning;   /* reentrancy guard for instance_process_events() */
	bool outdated;  /* the configuration changed; stop when idle */
	bool remembers; /* may hold state from calls since it started */
	bool forgot;    /* state was lost, and the client has not been notified */
	bool throttled; /* reading is paused because output_bytes exceeds output_budget */
	struct queue works;
	size_t message_cost; /* share of output_bytes charged for the current message */

	json_t *questions; /* input requests waiting for delivery; owned */
	size_t said;       /* output charged since the last tick */
	size_t may_say;    /* bytes per tick before reading is paused */
	json_t *updated;   /* updated URIs to publish on the next tick; owned */
	json_t *watched;   /* set of subscribed resource URIs; owned */
	int64_t began_ms;
	int64_t used_ms;
	struct retry retry; /* for failures after a successful handshake */

	uint64_t sessionless_calls; /* generates client IDs for calls without a session */
	uint64_t
	    abandoned_client; /* client whose calls may still run upstream; CLIENT_UNKNOWN if several */
	int64_t abandoned_until_ms; /* when those calls are assumed to have stopped */
};

/* State of one in-flight call to an upstream instance. */
struct work {
	struct queue link;
	struct instance *instance;
	struct call *call;
	uint64_t client;   /* from instance_identify_client() */
	uint64_t request;  /* JSON-RPC ID sent to the upstream */
	uint64_t question; /* input request awaiting the client's response, or 0 */
	json_t *asks;      /* that request's queue entry; owned */
	bool roots;        /* that request is roots/list */
	unsigned asked;    /* input requests relayed so far */
	bool again;        /* the call has already been resent once */
	bool undone;       /* the upstream is known not to have started the call */
	json_t *result;    /* held until the roots/list response arrives; owned */
	int64_t held_ms;   /* when the result arrived */
	int64_t begun_us;
};

/* Return the monotonic time in milliseconds. */
static inline int64_t servers_now_ms(const struct servers *s)
{
	return s->ops.now_us(s->ops.arg) / 1000;
}
/* Log a printf-style message, prefixed with the upstream's name. */
void server_log(const struct server *s, enum servers_weight weight, const char *fmt, ...)
    PRINTF(3, 4);

/* config.c */

/* Load the JSON configuration file at path into set->file. Returns ST_OK, ST_NOMEM, or ST_INVALID
 * with a message in reason. */
CHECKED enum status servers_load(struct servers *s, const char *path, char why[SERVERS_WHY_MAX]);
/* Create an upstream for each enabled entry of the loaded configuration, set->file. Stops at the
 * first error and returns ST_INVALID or ST_NOMEM with a message in reason. */
CHECKED enum status servers_read(struct servers *s, char why[SERVERS_WHY_MAX]);
/* Return a copy of text, which the caller frees. If expand is true, substitute environment
 * variables for ${NAME}, ${env:NAME} and ${NAME:-default}. Returns NULL for an invalid reference,
 * with a message in reason (UPSTREAM_REASON_MAX bytes), or if out of memory, with reason
 * unchanged. */
char *servers_expand(const char *text, bool expands, char *why);
/* Write message followed by detail to reason (UPSTREAM_REASON_MAX bytes), and return ST_INVALID. */
CHECKED enum status servers_wrong(char *why, const char *what, const char *which);

/* Unlink an upstream from its set and free it. It must have no instances. */
void server_free(struct server *s);

/* config_keys.c */

/* Validate the keys of up->entry and log those that are ignored. Returns ST_INVALID, with the fix
 * in reason (UPSTREAM_REASON_MAX bytes), for a wrong type, a likely typo or an unsupported
 * restriction. */
CHECKED enum status server_check_keys(const struct server *s, char *why);
/* Return the static name of a top-level key that holds a tool or server filter, or NULL. */
const char *servers_find_global_filter(json_t *file);
/* Match name against an array of glob patterns. A pattern that starts with "!" excludes names, and
 * an array of only such patterns matches all other names. An empty or NULL array matches nothing.
 */
bool server_fits(const json_t *patterns, const char *name);
/* Return whether the tool with this unprefixed name passes all of the upstream's allow lists and
 * deny lists. */
bool server_allows_tool(const struct server *s, const char *name);
/* Log a warning for each deny pattern that matches none of the upstream's tool definitions. */
void server_warn_unmatched_filters(const struct server *s, const json_t *tools);

/* config_http.c */

/* Return the URL of an upstream's configuration entry, borrowed from entry. Returns NULL if the
 * entry has no URL or has a "command", which takes precedence. */
const char *server_url(const json_t *entry);

/* Read an HTTP upstream's URL, transport type and credentials from its configuration entry,
 * substituting environment variables if expand is true. Returns ST_OK, ST_NOMEM, or ST_INVALID with
 * a message in reason (UPSTREAM_REASON_MAX bytes). */
CHECKED enum status server_read_url(struct server *s, const json_t *entry, bool expands, char *why);

/* reload.c */

/* Check the upstream configuration file at most once per second, and apply any changes. If the file
 * is invalid, log a warning and keep the current configuration. */
void servers_reload_tick(struct servers *all, int64_t now_ms);

/* upstream.c */

/* Install the upstream's provider callbacks, so that the gateway can dispatch calls to it. */
void server_serve(struct server *s);

/* catalog.c */

/* Update the catalog from the upstream's tool, resource and prompt lists. Modifies lists and keeps
 * a reference to it. Returns true if anything changed.
 *
 * Set per_client if the lists came from one client's instance. Its resources may be private, so
 * they are added as unlisted, unless these are the first lists received. */
bool server_listed(struct server *s, json_t *lists, bool to_one);
/* Register resources that the upstream created for one client. resources is a borrowed array from
 * resources/list or from a result's content. The entries can be resolved by URI but are never
 * listed, since other clients' instances do not have them. */
void server_hide(struct server *s, json_t *resources);

/* instance.c */

/* Record a failure and schedule the next attempt. The first retry is immediate; later ones wait 1
 * s, 2 s, 4 s and so on, up to UPSTREAM_BACKOFF_MAX_MS. */
void retry_failed(struct retry *r, int64_t now_ms, const char *why);

/* Return whether the instance's transport is open. The MCP handshake may still be in progress. */
static inline bool instance_runs(const struct instance *r)
{
	return r->transport != NULL;
}

/* Start the instance's process or HTTP transport and queue the MCP handshake. Returns false, with a
 * message in ret_reason, if the start fails or is not allowed yet, as during backoff. */
bool instance_start(struct instance *r, char ret_why[SERVERS_WHY_MAX]);
/* Stop the instance's process or HTTP session, if any. The instance can be started again. Calls in
 * flight stay queued for instance_recover_calls(). */
void instance_stop(struct instance *r);
/* Resolve the calls that were in flight when the instance stopped. If it had completed its
 * handshake (was_ready), read-only and unexecuted calls are retried once on a restarted instance.
 * Results already received are delivered, and all other calls fail with reason. */
void instance_go_on(struct instance *r, bool came_up, const char *why);

/* Subscribe to or unsubscribe from updates of the upstream resource uri. Subscriptions are restored
 * when the instance restarts. */
void instance_watch(struct instance *r, const char *uri, bool wanted);

/* Run an instance's periodic work: reset its output budget, publish resource updates, check
 * timeouts, and stop it if it is idle or outdated. now_ms is monotonic time. */
void instance_tick(struct instance *r, int64_t now_ms);
/* Handle all queued events of the instance's MCP client, and dispatch its input requests. A
 * reentrant call returns immediately. */
void instance_turn(struct instance *r);

/* isolation.c */

#define SERVER_SESSION_REQUIRED \
	"the upstream requires a session: reconnect with protocol version 2025-11-25 or earlier"

enum {
	CLIENT_UNKNOWN = 0, /* matches no call */
	CLIENT_OWNER = 1,   /* the only client of an instance that belongs to a session */
};

/* Return whether the upstream can serve only clients that have a session. */
bool server_requires_session(const struct server *s);
/* Return whether a `state: session` instance has both upstream state and sessionless clients.
 * Nothing may be sent to such an instance. */
bool instance_would_share_session(const struct instance *r);
/* Return a number that is equal only for calls known to come from the same client. */
uint64_t instance_identify_client(struct instance *r, const struct call *c);
/* Record that a call ends without a response, so the upstream may still be running it. */
void work_mark_abandoned(const struct work *w);
/* Return the client that an upstream request or log message is meant for, or CLIENT_UNKNOWN.
 * origin is the request that caused the message, or 0 if the transport cannot tell. */
uint64_t instance_find_recipient(struct instance *r, uint64_t origin);

/* calls.c */

/* Send call c to a running upstream instance. On failure, c may complete before this returns. */
void instance_work(struct instance *r, struct call *c);

/* Cancel a call started with instance_start_call() and free its upstream state. No result is
 * delivered for c. */
void instance_cancel(struct call *c);
/* Queue the call's JSON-RPC request for the upstream, with a new ID and deadline. Returns false if
 * out of memory. */
CHECKED bool work_send(struct work *w);
/* Fail a call that received no upstream response, and free uc. The client receives reason, followed
 * by "Outcome unknown" for a mutating call that may have been executed. */
void work_lose(struct work *w, const char *why);
/* Complete the call with the result stored in uc->result, and free uc. */
void work_end(struct work *w);
/* Complete the call with the upstream's result (borrowed), and free uc. If a roots/list request is
 * pending on the call, both are deferred until the client responds or the wait times out. */
void work_take_result(struct work *w, json_t *result);
/* Fail the call with the upstream's JSON-RPC error object, and free uc. A NULL error means that the
 * request timed out. */
void work_refuse(struct work *w, const json_t *error);

/* Return the in-flight call with this upstream JSON-RPC request ID, or NULL. */
struct work *instance_find_work(struct instance *r, uint64_t request);

/* Complete the calls whose results have been held too long waiting for the client's roots/list
 * response. */
void instance_end_held(struct instance *r, int64_t now_ms);
/* Relay to a client, or reject, one queued input request (elicitation, sampling or roots). Returns
 * false if the queue is empty or all requests have to wait. */
bool instance_ask_next(struct instance *r);

#endif
