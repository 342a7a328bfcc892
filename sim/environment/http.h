/* HTTP between MCP clients and nodes: one request and its answer a wire, with a balancer between.
 *
 * What was sent arrives in its order, unless the connection ends. A process that dies takes its
 * connections along; one that is paused, or whose machine lost power, says nothing, and nobody but
 * a balancer that checks its nodes ends them. */
#ifndef SIM_ENVIRONMENT_HTTP_H
#define SIM_ENVIRONMENT_HTTP_H

#include "base/buf.h"
#include "http/conn.h"
#include "http/response.h"
#include "sim/world.h"

enum balancer {
	BALANCER_PLAIN,   /* for TCP: it knows who takes connections, no more */
	BALANCER_CHECKS,  /* ... and drops connections to a node whose check fails */
	BALANCER_REPEATS, /* ... and sends a request again that was not answered, as HAProxy does */
	BALANCERS
};
const char *balancer_name(enum balancer b);

enum wire_news {
	WIRE_ANSWER, /* all of it */
	WIRE_BEGIN,  /* an event stream */
	WIRE_EVENT,  /* ... one event, or a comment */
	WIRE_END,    /* ... its end */
	WIRE_BROKEN, /* the connection ended before the answer did */
};

struct wire_part {
	struct queue link;
	int64_t at_us; /* it arrives */
	enum wire_news news;
	unsigned code;    /* ANSWER, BEGIN */
	char session[64]; /* ANSWER: Mcp-Session-Id; empty: none */
	size_t len;
	char bytes[]; /* ended with a NUL that does not count */
};

/* What is asked; texts are copied. */
struct wire_words {
	enum http_verb verb;
	const char *version;    /* Mcp-Protocol-Version; NULL: not said, as the others */
	const char *session;    /* Mcp-Session-Id */
	const char *last_event; /* Last-Event-ID */
	const char *method;     /* Mcp-Method */
	const char *name;       /* Mcp-Name */
	const char *body;       /* NULL: none */
};

/* Embedded in who asks; zeroed, then the first part filled in. */
struct wire {
	/* Something of the answer arrived. After ANSWER, END and BROKEN the wire is free. */
	void (*told)(struct wire *wire, const struct wire_part *part);
	struct world *world;
	enum balancer balancer;

	int64_t news_us; /* when it last asked, or heard anything */

	/* private: */
	struct queue link;        /* among the world's */
	uint64_t id;              /* of its connection; 0: free */
	struct node *node;        /* who has the request; NULL: nobody (any more) */
	uint64_t life;            /* ... which process of it */
	bool begun;               /* the client got some of the answer */
	unsigned tries;           /* so often it was sent */
	unsigned tried;           /* mask of the nodes that it was sent to */
	int64_t last_us;          /* when the newest part arrives */
	struct queue parts;       /* on their way to the client */
	struct http_request head; /* its texts point to: */
	struct buf text;
};

/* Ask; on a wire that is free. */
void wire_ask(struct wire *wire, const struct wire_words *words);
/* The client hangs up. No effect on a free one. */
void wire_close(struct wire *wire);
bool wire_is_free(const struct wire *wire);
/* The process that it asked last, if it lives and nothing holds it up; NULL: it does not answer. */
const struct node *wire_served_by(const struct wire *wire);

/* For the thread of a node. */
const struct http_request *wire_request(const struct world *w, uint64_t connection);
void wire_answer(struct node *node, uint64_t connection, const struct http_answer *answer);
void wire_begin(struct node *node, uint64_t connection, const struct http_answer *head);
void wire_write(struct node *node, uint64_t connection, const void *bytes, size_t len);
void wire_end(struct node *node, uint64_t connection);

struct wires;
struct wires *wires_new(struct world *w);
void wires_free(struct wires *wires);
/* EVENT_WIRE: a request comes to its node, or the next part to its client. */
void wires_act(struct world *w, uint64_t connection, bool up);
/* Balancers check their nodes. */
void wires_tick(struct world *w);
/* Nothing passes between clients and this node: delta 1; -1: it does again. What was sent arrives
 * then, unless a balancer has ended the connection. */
void wires_cut(struct world *w, unsigned node, int delta);
void wires_heal(struct world *w);
/* Clients reach one of the nodes of this mask. */
bool wires_reach(const struct world *w, unsigned mask);
/* All of them could be reached since then. */
bool wires_whole_since(const struct world *w, int64_t since_us);
/* A process is gone. told: its system says so to its clients. */
void wires_lost(struct node *node, bool told);

#endif
