/* One thing that is asked of the cluster, over one HTTP exchange or several; for the files of this
 * folder alone.
 *
 *   bridge.c            lines of the client; what time brings; what is to be done
 *   bridge_operation.c  its life: asked, broken, asked again, given up
 *   bridge_answer.c     what came back
 *   bridge_session.c    the session, which is begun anew when the cluster lost it
 *   bridge_nodes.c      which node is asked, and which are lost
 *   bridge_tools.c      what is known of the tools that are called */
#ifndef BRIDGE_OPERATION_H
#define BRIDGE_OPERATION_H

#include <jansson.h>

#include "base/buf.h"
#include "base/prng.h"
#include "base/queue.h"
#include "bridge/bridge.h"
#include "mcp/headers.h"
#include "mcp/jsonrpc.h"
#include "mcp/sse_parser.h"

enum operation_kind {
	OPERATION_REQUEST, /* of the client, who waits for its answer */
	OPERATION_NOTE,    /* a notification or response of the client */
	OPERATION_FEED,    /* GET: the session's own stream */
	OPERATION_PROBE,   /* GET /readyz of one node */
	OPERATION_LEAVE,   /* DELETE: the session's end */
};

struct operation {
	struct queue link; /* in the bridge's */
	enum operation_kind kind;

	/* Of a message: */
	struct buf text;
	struct buf headers; /* that go with it */
	json_t *id;         /* REQUEST; owned */
	bool modern;        /* 2026-07-28: it belongs to no session */
	bool changes;       /* perhaps: it must not be done twice */
	bool begins;        /* initialize */
	bool lists;         /* tools/list */
	bool listens;       /* subscriptions/listen: it has no end */
	json_t *wanted;     /* ... of these changes; owned */
	bool acknowledged;  /* ... which its client knows */
	bool waits;         /* ... until we have that, too */
	bool ours;          /* the client does not know of it */
	bool cancelled;     /* its answer is for nobody; text is the cancellation now */

	/* Of its exchange: */
	uint64_t exchange; /* 0: none is under way */
	unsigned node;
	int64_t asked_ms;
	unsigned code; /* 0: no head yet */
	bool streams;
	struct event_reader events;
	struct buf answer; /* that is no stream */

	/* Of those before: */
	bool begun;       /* somebody may work on it */
	bool forgotten;   /* ... and its record is gone */
	bool missed;      /* FEED, `listens`: there was none for a while */
	uint64_t session; /* number of the one that it was asked in */
	uint64_t number;  /* among all requests */
	unsigned tries;
	int64_t due_ms; /* of the next one */
	int64_t created_ms;
	int64_t served_ms; /* when a node had it last */
};

struct bridge_node {
	char *url;    /* owned */
	char *readyz; /* owned */
	bool away;    /* the last that was heard: it cannot serve, or does not answer */
	int64_t probed_ms;
	int64_t heard_ms; /* the last part of any response */
};

enum session_state { SESSION_NONE, SESSION_OPENING, SESSION_OPEN };

struct bridge_session {
	enum session_state state;
	uint64_t number;              /* of this process */
	char id[EVENT_LAST_MAX];      /* "": the server has no sessions */
	char version[EVENT_LAST_MAX]; /* of the protocol */
	struct buf hello;             /* the client's initialize */
	json_t *settings;             /* name -> text of what the client set; owned */
};

struct bridge {
	struct bridge_node nodes[BRIDGE_NODES_MAX];
	size_t n_nodes;
	unsigned node; /* that is asked as long as it serves */
	struct bridge_session session;
	json_t *tools; /* name -> what tools/list told of it; owned */
	struct buf authorization;
	struct prng random;
	uint64_t key; /* of this process */
	int64_t now_ms;

	struct buf line; /* of the client, not at its end yet */
	struct queue operations;
	unsigned n_operations;
	uint64_t exchanges; /* so many were begun */
	uint64_t requests;
	size_t waiting; /* bytes of all texts */

	bool input_ended;
	bool patient;
	int64_t ended_ms;
	bool leaving;
	int64_t leaving_ms;

	struct buf said; /* lines for the client */
	struct buf warned;
	struct buf dropped; /* numbers of exchanges */
	struct buf given;   /* what the last action told */
	struct buf head;    /* ... of its request */
};

/* --- bridge_operation.c ----------------------------------------------------------------------- */

/* Due at once. text: copied; len 0: none. Memory that is short ends the process: without a little
 * of it there is no service. */
struct operation *operation_new(struct bridge *b, enum operation_kind kind, const void *text,
                                size_t len);
/* Its exchange, too, if there is one. */
void operation_free(struct bridge *b, struct operation *op);
/* The exchange that is under way is not wanted any more. */
void operation_drop(struct bridge *b, struct operation *op);
/* That exchange brought no answer: it is asked again, or its client told that nobody knows. op may
 * be gone. */
void operation_broke(struct bridge *b, struct operation *op);
/* It may have been done, and would be done again if it was asked again. */
bool operation_is_unknown(const struct bridge *b, const struct operation *op);
/* No node had it for too long. op is gone. */
void operation_give_up(struct bridge *b, struct operation *op);
/* Answer with an error. Takes data; NULL: none. op is gone. */
void operation_fail(struct bridge *b, struct operation *op, int code, const char *why,
                    json_t *data);
/* May it be asked now? */
bool operation_is_due(const struct bridge *b, const struct operation *op);
/* Begin its next exchange. */
void operation_ask(struct bridge *b, struct operation *op, struct bridge_action *ret);
/* Somebody waits for it. */
bool operation_is_awaited(const struct operation *op);
/* The first of those; NULL: there is none. */
struct operation *operation_awaited(const struct bridge *b);

/* --- bridge_answer.c -------------------------------------------------------------------------- */

/* A response that is no stream is complete. op may be gone. */
void answer_take(struct bridge *b, struct operation *op);
/* More of a stream. op may be gone. */
void answer_stream(struct bridge *b, struct operation *op, const void *bytes, size_t len);
/* What changed while there was no stream was told to nobody: say that all of it may have. */
void answer_catch_up(struct bridge *b, struct operation *op);

/* --- bridge_session.c ------------------------------------------------------------------------- */

/* The answer to initialize. result: NULL: it was refused. */
void session_opened(struct bridge *b, const struct operation *op, const json_t *result);
/* A node does not know it: begin another one, with all that the client set. op: who was told. */
void session_lost(struct bridge *b, const struct operation *op);
/* The client sends this in its session. */
void session_remember(struct bridge *b, const struct rpc_message *message, const void *text,
                      size_t len);

/* --- bridge_nodes.c --------------------------------------------------------------------------- */

/* ST_INVALID, ST_NOMEM. */
CHECKED enum status nodes_open(struct bridge *b, const struct bridge_config *config);
void nodes_close(struct bridge *b);
/* The one that is asked next. */
unsigned nodes_choose(struct bridge *b);
/* It did not answer, or said that it cannot. */
void node_failed(struct bridge *b, unsigned node, const char *why);
/* What it said to a probe. */
void node_probed(struct bridge *b, const struct operation *probe);
/* It said nothing: whatever it holds may be held for ever, and is asked elsewhere. */
void node_lost(struct bridge *b, unsigned node, const char *why);
/* Ask those that matter how they are. */
void nodes_watch(struct bridge *b);

/* --- bridge_tools.c --------------------------------------------------------------------------- */

/* Whether a request changes something, and its headers; it waits if that is not known. */
void tools_describe(struct bridge *b, struct operation *op, const struct rpc_message *message);
/* The result of this tools/list. */
void tools_learn(struct bridge *b, const struct operation *op, const json_t *result);
/* One that we asked for is over: who waits for it goes on, whatever it told. */
void tools_listed(struct bridge *b);

/* --- bridge.c --------------------------------------------------------------------------------- */

/* A line for the client: JSON. */
void bridge_say(struct bridge *b, struct bytes_view text);
void bridge_warn(struct bridge *b, const char *fmt, ...) PRINTF(2, 3);

#endif
