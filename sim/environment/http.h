/* Simulated HTTP between MCP clients and nodes, through a load balancer. Each connection carries
 * one request and its response.
 *
 * Data arrives in order unless the connection closes. When a process dies, its connections are
 * closed. If it is paused or its machine loses power, they stay open and idle, and only a load
 * balancer with health checks closes them. */
#ifndef SIM_ENVIRONMENT_HTTP_H
#define SIM_ENVIRONMENT_HTTP_H

#include "base/buf.h"
#include "http/conn.h"
#include "http/response.h"
#include "sim/world.h"

/* Behavior of the simulated load balancer between clients and nodes. */
enum balancer {
	BALANCER_PLAIN,   /* only detects whether a node accepts TCP connections */
	BALANCER_CHECKS,  /* also drops connections to nodes that fail health checks */
	BALANCER_REPEATS, /* also retries requests that got no response, like HAProxy */
	BALANCERS
};

/* Return the name of a load balancer mode as a static string. */
const char *balancer_name(enum balancer b);

/* The kinds of response part that a simulated HTTP client can receive. */
enum wire_news {
	WIRE_ANSWER, /* complete response */
	WIRE_BEGIN,  /* start of an SSE stream */
	WIRE_EVENT,  /* one SSE event or comment */
	WIRE_END,    /* end of an SSE stream */
	WIRE_BROKEN, /* the connection closed before the response was complete */
};

/* A part of an HTTP response in transit to a simulated client. */
struct wire_part {
	struct queue link;
	int64_t at_us; /* arrival time */
	enum wire_news news;
	unsigned code;    /* HTTP status of a complete response or stream start */
	char session[64]; /* Mcp-Session-Id of a complete response, or empty */
	size_t len;
	char bytes[]; /* NUL-terminated; len excludes the terminator */
};

/* A simulated client's request to /mcp. sim_http_send() copies the strings and omits headers that
 * are NULL. */
struct wire_words {
	enum http_verb verb;
	const char *version;    /* Mcp-Protocol-Version */
	const char *session;    /* Mcp-Session-Id */
	const char *last_event; /* Last-Event-ID */
	const char *method;     /* Mcp-Method */
	const char *name;       /* Mcp-Name */
	const char *body;       /* NULL if there is no body */
};

/* A simulated client's HTTP connection, which carries one request at a time. Embed it in the
 * client, zero it, and set on_part, world and balancer. */
struct wire {
	/* Called for each part of the response. The connection is idle again after
	 * SIM_HTTP_RESPONSE, SIM_HTTP_STREAM_END or SIM_HTTP_DISCONNECTED. */
	void (*told)(struct wire *wire, const struct wire_part *part);
	struct world *world;
	enum balancer balancer;

	int64_t news_us; /* time of the last request or received part */

	/* private: */
	struct queue link;        /* in the list of active connections */
	uint64_t id;              /* connection ID, or 0 if idle */
	struct node *node;        /* node handling the request, or NULL */
	uint64_t life;            /* which of that node's successive processes handles it */
	bool begun;               /* the client has received part of the response */
	unsigned tries;           /* number of times the request was sent */
	unsigned tried;           /* bitmask of the nodes it was sent to */
	int64_t last_us;          /* arrival time of the last queued part */
	struct queue parts;       /* response parts in transit to the client */
	struct http_request head; /* its strings point into text */
	struct buf text;
};

/* Send a request through the simulated load balancer. conn must be idle. The response is delivered
 * to conn->on_part. */
void wire_ask(struct wire *wire, const struct wire_words *words);
/* Close the connection from the client side, abandoning any request in progress, and free its
 * buffer. Safe to call on an idle connection. */
void wire_close(struct wire *wire);

/* Return true if the connection has no request in progress. */
bool wire_is_free(const struct wire *wire);
/* Return the node handling the connection's request, or NULL if that process has exited or is
 * stalled, unreachable or not ready. */
const struct node *wire_served_by(const struct wire *wire);

/* Return the request on a connection, for use by a node's HTTP thread, or NULL if the connection
 * has closed. */
const struct http_request *wire_request(const struct world *w, uint64_t connection);

/* Send a complete response from node to the client. Ignored if the connection has closed or the
 * process has crashed. */
void wire_answer(struct node *node, uint64_t connection, const struct http_answer *answer);

/* Start an SSE response from node to the client. Ignored if the connection has closed. */
void wire_begin(struct node *node, uint64_t connection, const struct http_answer *head);

/* Send one SSE event or comment to the client, copying bytes. Ignored if the connection has
 * closed. */
void wire_write(struct node *node, uint64_t connection, const void *bytes, size_t len);

/* End an SSE response. Ignored if the connection has closed. */
void wire_end(struct node *node, uint64_t connection);

struct wires;

/* Create the client-facing network and load balancer of a simulation run. Free it with
 * sim_http_free(). */
struct wires *wires_new(struct world *w);

/* Free the state created by sim_http_new(). */
void wires_free(struct wires *wires);
/* Handle EVENT_WIRE: deliver the request to its node if to_node is true, or else the next response
 * part to the client. */
void wires_act(struct world *w, uint64_t connection, bool up);
/* Run the load balancer's health checks if they are due, and drop connections to unhealthy
 * nodes. */
void wires_tick(struct world *w);
/* Start (delta 1) or end (delta -1) a partition between all clients and one node. Data sent
 * meanwhile arrives after healing, unless the load balancer has closed the connection. */
void wires_cut(struct world *w, unsigned node, int delta);

/* End all partitions between clients and nodes. */
void wires_heal(struct world *w);
/* Return true if at least one node in the bitmask is not partitioned from the clients. */
bool wires_reach(const struct world *w, unsigned mask);
/* Return true if no node has been partitioned from the clients since since_us. */
bool wires_whole_since(const struct world *w, int64_t since_us);
/* Handle the client connections of a process that has exited. If notify is true, its kernel closes
 * them; otherwise they hang until a load balancer detects the failure. */
void wires_lost(struct node *node, bool told);

#endif
