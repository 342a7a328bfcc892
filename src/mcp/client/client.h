/* An MCP client of one server: its handshake, its lists, our requests, its questions
 * (modelcontextprotocol.io, all versions).
 *
 * A pure state machine: lines of JSON-RPC and the time go in; lines for the server, and what it
 * said, come out. It does not know whether a process or HTTP is at the other end.
 *
 *   BEGINNING --it answers initialize, or server/discover--> READY
 *        \--it cannot, or takes too long--> FAILED (also later: it says only nonsense)
 *
 * Requests that come while it begins are sent when it is ready. */
#ifndef MCP_CLIENT_CLIENT_H
#define MCP_CLIENT_CLIENT_H

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include "base/cursor.h"
#include "base/status.h"

struct mcp_client;

enum {
	MCP_CLIENT_LINE_MAX = 12 << 20, /* as a record's text it has to fit into 16 MiB */
	MCP_CLIENT_NOISE_MAX = 1000,    /* lines in a row that are no messages */
	MCP_CLIENT_QUESTIONS_MAX = 16,  /* of the server, open at a time */
	MCP_CLIENT_PAGES_MAX = 200,     /* of a list */
	MCP_CLIENT_PING_MS =
	    10000, /* who was late with a call, and says nothing for so long, hangs */
	MCP_CLIENT_LIST_MS = 500, /* between two looks at its lists, however often they change */
	MCP_CLIENT_WHY_MAX = 512,
};

enum mcp_client_event_type {
	MCP_SERVER_IS_TOLD, /* text: lines that it has to get */
	MCP_SERVER_READY,   /* value: its result of initialize */
	MCP_SERVER_LISTS,   /* value: {"tools": [...], ...}: all that it has, now or again; what is
	                       missing it did not tell */
	MCP_SERVER_ANSWERS, /* request, value: its result */
	MCP_SERVER_REFUSES, /* request, value: {"code": ..., "message": ...}; NULL: its time is over
	                     */
	MCP_SERVER_LOSES,   /* request, why, undone: its answer will not come */
	MCP_SERVER_PROGRESS, /* request, value: the parameters of the notification */
	MCP_SERVER_LOGS,     /* value: the same */
	MCP_SERVER_ASKS,     /* request: its question's, value: {"method": ..., "params": ...} */
	MCP_SERVER_UPDATES,  /* value: uri of a resource that changed */
	MCP_SERVER_NOISE,    /* why: the begin of a line that is no message */
	MCP_SERVER_FAILED,   /* why: nothing can be done with it */
};

/* All of it is borrowed until the next call of mcp_client_next(). */
struct mcp_client_event {
	enum mcp_client_event_type type;
	uint64_t request;
	uint64_t origin; /* LOGS, ASKS: the request that caused the event; 0: unknown */
	json_t *value;
	struct bytes_view text;
	char why[MCP_CLIENT_WHY_MAX];
	bool undone; /* the server did not begin it */
};

struct mcp_client_config {
	bool asks;           /* its questions to users are answered */
	bool roots;          /* with asks: declare the roots capability and forward roots/list */
	int64_t patience_ms; /* for its handshake, and for each page of a list */
};

/* It begins at once. */
CHECKED enum status mcp_client_new(const struct mcp_client_config *config, int64_t now_ms,
                                   struct mcp_client **ret);
void mcp_client_free(struct mcp_client *c); /* works on NULL */

/* What happened next; false: nothing more. To be asked after each of the following. */
bool mcp_client_next(struct mcp_client *c, struct mcp_client_event *ret);

/* A line from the server, without its end. */
void mcp_client_line(struct mcp_client *c, int64_t now_ms, const char *line, size_t len);
/* Like mcp_client_line(), for a line that arrived in the HTTP response to the request with this
 * JSON-RPC ID (0: unknown). Events caused by the line have that request as their origin. */
void mcp_client_response_line(struct mcp_client *c, int64_t now_ms, const char *line, size_t len,
                              uint64_t id);
/* The way to the server broke: no answer will come to this request. No effect if it has one. */
void mcp_client_lose(struct mcp_client *c, int64_t now_ms, uint64_t request, const char *why,
                     bool undone);
/* Ignore all further lines and report MCP_SERVER_FAILED with this reason, which is copied. */
void mcp_client_fail(struct mcp_client *c, const char *why);
/* Time passed: some ten times a second. */
void mcp_client_tick(struct mcp_client *c, int64_t now_ms);

/* Its number; 0: no memory. ANSWERS, REFUSES or LOSES come for it once, at the latest at this time,
 * unless it is cancelled, or FAILED comes. Takes params, an object. */
uint64_t mcp_client_request(struct mcp_client *c, const char *method, json_t *params,
                            int64_t deadline_ms);
void mcp_client_cancel(struct mcp_client *c, uint64_t request);
/* Its owner wants to hear when a resource changes, or not any more. */
void mcp_client_watch(struct mcp_client *c, const char *uri, bool wanted, int64_t deadline_ms);
/* Answer a question. NULL: there is nobody who could. Copies. */
void mcp_client_answer(struct mcp_client *c, uint64_t question, json_t *result);
/* It still wants an answer to this question. */
bool mcp_client_wonders(const struct mcp_client *c, uint64_t question);
/* Ask again for all that it has: it may not be able to tell of changes. */
void mcp_client_look(struct mcp_client *c);
/* Before its first line: it keeps no session, so it can ask nobody. Perhaps it can as a modern
 * server, which is found out then. */
void mcp_client_has_no_session(struct mcp_client *c);
/* The folders that its user works in are other ones now. */
void mcp_client_roots_changed(struct mcp_client *c);

#endif
