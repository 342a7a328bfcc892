/* What the files of client.h share:
 *
 *   client.c         the handshake, our requests, what the server says
 *   lists.c   all that it has
 *   modern.c  servers without a handshake */
#ifndef MCP_CLIENT_INTERNAL_H
#define MCP_CLIENT_INTERNAL_H

#include "base/buf.h"
#include "base/queue.h"
#include "mcp/client/client.h"
#include "mcp/jsonrpc.h"

enum client_state { BEGINNING, READY, FAILED };
enum request_kind {
	REQUEST_CALL,
	REQUEST_HELLO,
	REQUEST_LIST,
	REQUEST_LISTEN, /* for changes: it has no end */
	REQUEST_PROBE,  /* is it a modern one, too? */
	REQUEST_PING,   /* does it hang? Whatever it says is an answer */
};

struct request {
	struct queue link;
	uint64_t number; /* as our owner knows it */
	uint64_t id;     /* ... and the server */
	enum request_kind kind;
	int64_t deadline_ms;
	char *method;   /* owned */
	json_t *params; /* the same; NULL: it was sent, and will not be again */

	/* A modern server answers with questions, and is asked again with their answers: */
	json_t *answers; /* owned; NULL: it asked nothing */
	json_t *state;   /* that it wants to see again; owned; or NULL */
	unsigned open;   /* questions without an answer */
	unsigned rounds;
};

struct question {
	uint64_t number;         /* 0: none */
	json_t *id;              /* the server's; owned; NULL: ... */
	struct request *request; /* ... it came as the answer to this one, */
	char *name;              /* ... under this name; owned */
};

struct event {
	struct queue link;
	struct mcp_client_event e; /* its value is owned */
};

struct mcp_client {
	enum client_state state;
	bool modern;      /* it speaks 2026-07-28, where each request says all that it needs */
	bool sessionless; /* there is nothing that it could remember us by */
	json_t *hello;    /* its answer to initialize, while it is asked for more; owned */
	struct mcp_client_config config;
	uint64_t number; /* of the last request or question */
	uint64_t origin; /* the request that caused the line being processed; 0: unknown */
	struct queue requests;
	struct question questions[MCP_CLIENT_QUESTIONS_MAX];
	unsigned noise;               /* lines in a row */
	bool pinged;                  /* and nothing was heard since */
	json_t *abilities;            /* of the server; owned */
	json_t *watched;              /* uris whose changes are wanted; owned */
	struct queue events;          /* to be told */
	struct event *told;           /* the one that was told last; owned */
	struct mcp_client_event lost; /* for which there was no memory */
	struct buf out;               /* for the server, */
	struct buf said;              /* ... which gets this now */

	size_t listing; /* place in the lists; CLIENT_LISTS: nothing is asked for */
	unsigned pages;
	bool again;        /* something changed since */
	int64_t listed_ms; /* when it was asked last */
	json_t *found;     /* by the names of the lists; owned */

	uint64_t listens;  /* modern: the request that hears of changes; 0: none */
	int64_t listen_ms; /* ... and when there is to be one */
	bool deaf;         /* it cannot tell */
};

/* client.c */

/* Takes value. Without memory it is as if the server had not said it; its end comes anyway. */
struct mcp_client_event *client_tell(struct mcp_client *c, enum mcp_client_event_type type,
                                     json_t *value);
void client_fail(struct mcp_client *c, const char *what, const char *why);
/* Its number; 0: no memory. Takes params. */
uint64_t client_ask(struct mcp_client *c, enum request_kind kind, const char *method,
                    json_t *params, int64_t deadline_ms);
/* Takes params; NULL: none. */
void client_notify(struct mcp_client *c, const char *method, json_t *params);
/* By its number. */
struct request *client_find(struct mcp_client *c, uint64_t number);
void client_send(struct mcp_client *c, struct request *r, const json_t *params);
void client_drop(struct mcp_client *c, struct request *r);
/* The server can begin with all that waits for it. */
void client_ready(struct mcp_client *c, int64_t now_ms, json_t *hello);

/* lists.c */

void client_list(struct mcp_client *c, int64_t now_ms);
/* A page, or why there is none. */
void client_take_list(struct mcp_client *c, int64_t now_ms, const json_t *result,
                      const json_t *error);

/* modern.c */

/* What it says to `initialize`: true: it is a modern one, and asked as such. */
bool client_modern_begin(struct mcp_client *c, int64_t now_ms, const json_t *error);
/* Ask whether it is one; hello: what it said to initialize. False: there is no need. */
bool client_modern_probe(struct mcp_client *c, int64_t now_ms, json_t *hello);
void client_modern_take_probe(struct mcp_client *c, int64_t now_ms, json_t *result);
/* Can this be the answer to server/discover? */
bool client_modern_is_hello(const json_t *result);
/* Each request says who we are. */
void client_modern_describe(const struct mcp_client *c, json_t *params);
/* True: these are questions, and no result yet. */
bool client_modern_take_questions(struct mcp_client *c, struct request *r, const json_t *result);
/* NULL: nobody can answer. q is free then. */
void client_modern_answer(struct mcp_client *c, struct question *q, json_t *result);
void client_modern_tick(struct mcp_client *c, int64_t now_ms);
/* The stream of changes ended. error: NULL: it may be asked for again. */
void client_modern_deaf(struct mcp_client *c, int64_t now_ms, const json_t *error);

#endif
