/* What the files of http.h share:
 *
 *   http.c         what is asked, when, and how
 *   http_response.c  what came back */
#ifndef MCP_CLIENT_HTTP_INTERNAL_H
#define MCP_CLIENT_HTTP_INTERNAL_H

#include <jansson.h>

#include "base/buf.h"
#include "base/prng.h"
#include "base/queue.h"
#include "mcp/client/http.h"
#include "mcp/server_url.h"
#include "mcp/sse_parser.h"

enum { MCP_HTTP_MOVES_MAX = 5 /* redirections in a row */ };

/* A message of the client on its way, or the stream for what the server says by itself. */
struct http_message {
	struct queue link;
	bool feeds; /* it is that stream */
	struct buf text;
	uint64_t request; /* its id, if it is a request; 0: it is none */
	bool begins;      /* initialize, ... */
	bool greets;      /* ... and what has to follow it: all others wait for these */
	bool changes;     /* a mutating tool call */
	bool lists;       /* tools/list */
	bool modern;      /* 2026-07-28: it belongs to no session, and ends with its exchange */
	struct buf names; /* ... and says this in its head */

	/* Of its exchange: */
	uint64_t exchange; /* 0: none is under way */
	int64_t asked_ms;
	unsigned code; /* 0: no head yet */
	bool streams;
	bool moved; /* the server is to be asked at another address */
	struct event_reader events;
	struct buf answer;   /* that is no stream */
	bool answered;       /* nothing more is wanted of it */
	int64_t answered_ms; /* ... then */

	/* Of those before: */
	bool denied;        /* with credentials that are old now */
	unsigned tries;     /* without success */
	unsigned moves;     /* redirections in a row */
	int64_t trouble_ms; /* since the first of them */
	int64_t due_ms;     /* of the next one */
};

/* To be told by mcp_http_next(). */
struct http_news {
	struct queue link;
	struct mcp_http_action action;
	struct buf text;
};

struct mcp_http {
	enum mcp_http_kind kind;
	char url[SERVER_URL_MAX];
	char endpoint[SERVER_URL_MAX]; /* EVENTS: for messages; "": not told yet */
	char session[EVENT_LAST_MAX];  /* "": none */
	char version[EVENT_LAST_MAX];  /* of the protocol; "": not agreed on yet */
	uint64_t exchanges;            /* name of the last one */
	bool (*is_read_only)(void *arg, uint64_t request); /* see mcp_http_config */
	void *arg;
	struct prng random;
	int64_t now_ms;
	struct queue messages;
	json_t *tools; /* modern: those whose arguments are headers, too; by name; owned */
	struct queue news;
	struct http_news *told;         /* the last one; owned */
	struct buf head;                /* of the last request */
	bool fed;                       /* the server had a stream of its own */
	char refusal[MCP_HTTP_WHY_MAX]; /* of the handshake, before another kind was tried */
	bool holds;                     /* it has to ask nothing now */
	bool ended;
};

/* http.c */

/* NULL: no memory; it is the end. */
struct http_message *message_new(struct mcp_http *h, const void *text, size_t len);
/* The server has it: a part of its answer came. */
static inline bool message_is_begun(const struct http_message *m)
{
	return m->events.last[0] != '\0';
}
/* Whether the next attempt is a GET with Last-Event-ID. Otherwise it would repeat the POST. */
bool message_is_resumable(const struct http_message *m);
/* Its exchange, too, if there is one. */
void message_free(struct mcp_http *h, struct http_message *m);
/* Begin a stream for what the server says by itself. */
void feed_open(struct mcp_http *h);
/* Takes a copy of the text. */
void news_add(struct mcp_http *h, const struct mcp_http_action *a);
/* Nothing can be done any more. m: what the server refused; NULL: nothing. */
void http_end(struct mcp_http *h, const struct http_message *m, const char *why);
/* No answer will come; m is gone. refused: the server does not do it. */
void message_lose(struct mcp_http *h, struct http_message *m, const char *why, bool refused);

#endif
