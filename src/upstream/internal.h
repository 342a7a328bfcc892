/* What the files of upstream.h share:
 *
 *   config.c      the file that names them
 *   config_http.c  ... those with a URL
 *   reload.c    ... and that it changed
 *   upstream.c           what each offers, and who gets which process
 *   config_keys.c      key validation and tool filters
 *   stats.c   what is measured
 *   instance.c   a process, or a session behind a URL
 *   transport.h         ... and the way to it
 *   calls.c      ... at work
 *   isolation.c  which clients may use an instance and receive its messages
 *   mcp/client/client.h        ... and how it is talked to */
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
	SERVER_WORDS_MAX = 256,     /* of a command; variables of its environment */
	SERVER_INSTANCES_MAX = 256, /* processes at a time */
	SERVER_SESSIONS_MAX =
	    4096, /* clients with a process or connection, or the memory that they had one */
	SERVER_IDLE_MS = 1800000,    /* a process that nobody used for so long ends */
	SERVER_LINES_MAX = 20,       /* that it says go to the log ... */
	SERVER_LINES_MS = 10000,     /* ... in so long */
	SERVER_SAID_MAX = 1 << 20,   /* bytes between two ticks; what says more has to wait, ... */
	SERVER_SAID_MIN = 1 << 15,   /* ... and may say less next time, but so much always */
	SERVER_PAUSE_MAX_MS = 60000, /* between two tries of one that does not come up */
	SERVER_LOOK_MS = 300000,     /* who has a URL may have other tools after this */
	SERVER_INSTRUCTIONS_MAX = 16 << 10, /* bytes: each client reads them */
	SERVER_HIDDEN_MAX = 1024,           /* resources for single clients; the newest stay */
};

struct servers {
	struct servers_options options;
	struct servers_ops ops;
	struct uv_loop_s *loop;
	struct child_guard *guard;
	struct http_pool *pool; /* of those with a URL; NULL: none was needed yet */
	struct catalog *catalog;
	char *path;           /* of the file; owned */
	json_t *file;         /* its content; owned */
	struct queue servers; /* all that ever were in it: others refer to them */
	struct file_watch *watch;
	int64_t looked_ms; /* at the file */
	int64_t lived_ms;  /* its last tick */
};

/* What failed may be tried again, later each time. */
struct retry {
	unsigned failures; /* in a row */
	int64_t again_ms;
	char why[SERVERS_WHY_MAX]; /* it failed last */
};

struct server {
	struct provider provider; /* first */
	struct provider_memory memory;
	struct queue link;
	struct servers *all;
	bool gone;                        /* it is not in the file any more */
	char *name;                       /* in the file; owned */
	json_t *entry;                    /* the same */
	char *prefix;                     /* of its names here; owned */
	char *argv[SERVER_WORDS_MAX + 1]; /* owned, as what follows */
	char *env[SERVER_WORDS_MAX + 1];
	char *dir;                       /* where it works; NULL: where the node does */
	char *url;                       /* owned; NULL: it is a program */
	enum mcp_http_kind kind;         /* ... that it speaks */
	struct credentials *credentials; /* ... that it wants to see; owned */
	bool forward_roots;              /* the upstream may request its client's roots */
	int64_t time_ms;                 /* that a call may take, and its start */
	uint64_t memory_max;             /* bytes that each of its processes may have; 0: any */
	bool per_user;                   /* one instance per principal */
	bool sessionless;                /* its last handshake over HTTP created no session */
	bool shared;                     /* one process for all clients, at each node, ... */
	bool common;                     /* ... or in the whole cluster: */
	bool here;                       /* at this node */
	bool asked;                      /* others know not more of it than this node */
	bool own;                        /* it told this node itself */

	json_t *told;              /* what it offers, as it tells it; owned; NULL: not known yet */
	int64_t looked_ms;         /* when it was asked last */
	size_t found[OFFER_KINDS]; /* so many of each kind clients find */
	json_t *instructions;      /* to its clients, a text; owned; NULL: none */
	json_t *hidden;            /* resources that it made for single clients; owned */
	struct retry retry;        /* of its start */
	struct queue instances;    /* who was used last is at the end */
	unsigned n_instances;

	char version[64]; /* as it says; what else is told of it: metrics/upstream_stats.h */
	char why[256];
	char said[256];
	uint64_t restarts;
	struct histogram times;
	enum upstream_state state;
	int64_t since_ms;
	unsigned lines;   /* that it said and that went to the log, ... */
	int64_t lines_ms; /* ... since then */
};

/* A process for one client, or the place that it had. */
struct instance {
	struct queue link;
	struct server *server;
	struct call_owner owner;
	bool taken;                  /* it has an owner; else it waits for one */
	struct transport *transport; /* NULL: it does not run */
	struct mcp_client *client;
	bool ready;
	bool turning;   /* its events are being taken */
	bool outdated;  /* its server is another one in the file now */
	bool remembers; /* it has worked since it began */
	bool forgot;    /* ... and is gone, which its client was not told */
	bool throttled; /* reading is paused because `said` exceeds `may_say` */
	struct queue works;
	size_t message_cost; /* share of `said` charged for the message being processed */

	json_t *questions; /* that wait for others to be answered; owned */
	size_t said;       /* bytes since the last tick, ... */
	size_t may_say;    /* ... beyond which it is paused */
	json_t *updated;   /* of `watched`, what is to be told with the next tick; owned */
	json_t *watched;   /* uris of resources whose changes its client wants to hear of; owned */
	int64_t began_ms;
	int64_t used_ms;
	struct retry retry; /* of one that came up, and ended under its work */

	uint64_t sessionless_calls; /* source of work.client for calls without a session */
	uint64_t
	    abandoned_client; /* of calls that may still run upstream; CLIENT_UNKNOWN: several */
	int64_t abandoned_until_ms; /* when those calls are assumed to have stopped */
};

/* A call at a process. */
struct work {
	struct queue link;
	struct instance *instance;
	struct call *call;
	uint64_t client;   /* from instance_identify_client() */
	uint64_t request;  /* as the server knows it */
	uint64_t question; /* that its client has now; 0: none */
	json_t *asks;      /* ... as it was asked; owned */
	bool roots;        /* ... which is for his folders */
	unsigned asked;    /* questions so far */
	bool again;        /* the process ended under it once */
	bool undone;       /* ... before it had begun */
	json_t *result;    /* that waits for the answer about folders; owned */
	int64_t held_ms;   /* ... since then */
	int64_t begun_us;
};

static inline int64_t servers_now_ms(const struct servers *s)
{
	return s->ops.now_us(s->ops.arg) / 1000;
}
/* "NAME: text" */
void server_log(const struct server *s, enum servers_weight weight, const char *fmt, ...)
    PRINTF(3, 4);

/* config.c */

/* The content of the file, ... */
CHECKED enum status servers_load(struct servers *s, const char *path, char why[SERVERS_WHY_MAX]);
/* ... and the servers in it. */
CHECKED enum status servers_read(struct servers *s, char why[SERVERS_WHY_MAX]);
/* A text with its variables; owned. NULL: no memory, or why says what is wrong. */
char *servers_expand(const char *text, bool expands, char *why);
/* Says what is wrong; ST_INVALID. */
CHECKED enum status servers_wrong(char *why, const char *what, const char *which);
void server_free(struct server *s);

/* config_keys.c */

/* Validate the keys of s->entry and log those that are ignored. Returns ST_INVALID, with the fix in
 * why (SERVERS_WHY_MAX bytes), for a wrong type, a likely typo or an unsupported restriction. */
CHECKED enum status server_check_keys(const struct server *s, char *why);
/* Return the static name of a top-level key that holds a tool or server filter, or NULL. */
const char *servers_find_global_filter(json_t *file);
/* Match name against an array of glob patterns. A pattern that starts with "!" excludes names, and
 * an array of only such patterns matches all other names. An empty or NULL array matches nothing.
 */
bool server_fits(const json_t *patterns, const char *name);
/* Return whether the tool with this unprefixed name passes every allow list and deny list of s. */
bool server_allows_tool(const struct server *s, const char *name);
/* Log a warning for each deny pattern that matches none of the upstream's tool definitions. */
void server_warn_unmatched_filters(const struct server *s, const json_t *tools);

/* config_http.c */

/* Of an entry that has no command; NULL: neither. */
const char *server_url(const json_t *entry);
CHECKED enum status server_read_url(struct server *s, const json_t *entry, bool expands, char *why);

/* reload.c */

/* Takes a changed file. */
void servers_reload_tick(struct servers *all, int64_t now_ms);

/* upstream.c */

/* Calls of clients may come from now on. */
void server_serve(struct server *s);

/* catalog.c */

/* It told all that it has. True: that is something else than before. to_one: a client's process
 * did: resources that others are not told of may be among it. */
bool server_listed(struct server *s, json_t *lists, bool to_one);
/* Resources that it has for one client, as a list or the content of a result names them: found by
 * who knows their uri, and in no list. The process of another client does not have them. */
void server_hide(struct server *s, json_t *resources);

/* instance.c */

void retry_failed(struct retry *r, int64_t now_ms, const char *why);

static inline bool instance_runs(const struct instance *r)
{
	return r->transport != NULL;
}

/* False: it cannot be started, or not again so soon; ret_why says why. */
bool instance_start(struct instance *r, char ret_why[SERVERS_WHY_MAX]);
/* End its process: nobody uses it now. */
void instance_stop(struct instance *r);
/* What it worked on when it was stopped goes on with the next process, or has ended unknown.
 * came_up: another one may do better. */
void instance_go_on(struct instance *r, bool came_up, const char *why);
void instance_watch(struct instance *r, const char *uri, bool wanted);
void instance_tick(struct instance *r, int64_t now_ms);
/* All that there is to do, however it came about. */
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

/* c goes to this process. */
void instance_work(struct instance *r, struct call *c);
void instance_cancel(struct call *c);
/* False: no memory. */
CHECKED bool work_send(struct work *w);
/* These end it; w is gone. Nobody knows how it ended: */
void work_lose(struct work *w, const char *why);
/* ... with the result that it has, */
void work_end(struct work *w);
/* ... with this one, perhaps a little later, */
void work_take_result(struct work *w, json_t *result);
/* ... with an error of the server; NULL: its time is over. */
void work_refuse(struct work *w, const json_t *error);
struct work *instance_find_work(struct instance *r, uint64_t request);
void instance_end_held(struct instance *r, int64_t now_ms);
/* Give the next question to a client. False: there is none, or it has to wait. */
bool instance_ask_next(struct instance *r);

#endif
