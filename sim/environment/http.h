/* Simulated HTTP between MCP clients and nodes, through a load balancer. Each connection carries
 * one request and its response.
 *
 * Data arrives in order unless the connection closes. When a process dies, its connections are
 * closed. If it is paused or its machine loses power, they stay open and idle, and only a load
 * balancer with health checks closes them. */
#ifndef SIM_ENVIRONMENT_HTTP_H
#define SIM_ENVIRONMENT_HTTP_H

#include "lib/base/buf.h"
#include "lib/http/conn.h"
#include "lib/http/response.h"
#include "sim/world.h"

/* Behavior of the simulated load balancer between clients and nodes. */
enum balancer {
	BALANCER_TCP,           /* only detects whether a node accepts TCP connections */
	BALANCER_HEALTH_CHECKS, /* also drops connections to nodes that fail health checks */
	BALANCER_RETRIES,       /* also retries requests that got no response, like HAProxy */
	BALANCERS
};

/* Return the name of a load balancer mode as a static string. */
const char *balancer_name(enum balancer b);

/* What the header Erlmcp-Attempt says about a request. */
enum sim_http_mark { SIM_MARK_NONE, SIM_MARK_FIRST, SIM_MARK_AGAIN };

/* The kinds of response part that a simulated HTTP client can receive. */
enum sim_http_part_type {
	SIM_HTTP_RESPONSE,     /* complete response */
	SIM_HTTP_STREAM_BEGIN, /* start of an SSE stream */
	SIM_HTTP_STREAM_EVENT, /* one SSE event or comment */
	SIM_HTTP_STREAM_END,   /* end of an SSE stream */
	SIM_HTTP_DISCONNECTED, /* the connection closed before the response was complete */
};

/* A part of an HTTP response in transit to a simulated client. */
struct sim_http_part {
	struct queue link;
	int64_t at_us; /* arrival time */
	enum sim_http_part_type type;
	unsigned code;      /* HTTP status of a complete response or stream start */
	char session[64];   /* Mcp-Session-Id of a complete response, or empty */
	bool undispatched;  /* the response has "Erlmcp-Dispatched: no" */
	bool from_balancer; /* no node was available; the error page is not simulated */
	size_t len;
	char bytes[]; /* NUL-terminated; len excludes the terminator */
};

/* A simulated client's request to /mcp. sim_http_send() copies the strings and omits headers that
 * are NULL. */
struct sim_http_request {
	enum http_request_method http_method;
	const char *version;       /* Mcp-Protocol-Version */
	const char *session;       /* Mcp-Session-Id */
	const char *last_event;    /* Last-Event-ID */
	const char *method;        /* Mcp-Method */
	const char *name;          /* Mcp-Name */
	const char *authorization; /* if NULL, the shared token is sent in runs that need it */
	const char *key;           /* Idempotency-Key; if NULL, a retrying load balancer adds one */
	const char *body;          /* NULL if there is no body */
	enum sim_http_mark mark;   /* of a client that has its own key */
};

/* A simulated client's HTTP connection, which carries one request at a time. Embed it in the
 * client, zero it, and set on_part, world and balancer. */
struct sim_http_conn {
	/* Called for each part of the response. The connection is idle again after
	 * SIM_HTTP_RESPONSE, SIM_HTTP_STREAM_END or SIM_HTTP_DISCONNECTED. */
	void (*on_part)(struct sim_http_conn *conn, const struct sim_http_part *part);
	struct world *world;
	enum balancer balancer;
	bool omits_marks;                 /* the load balancer does not know Erlmcp-Attempt */
	const char *const *authorization; /* if not NULL, points to the default for its requests */

	int64_t last_activity_us; /* time of the last request or received part */
	int64_t unread_us; /* last time a request was lost before any node had read it, or 0 */

	/* private: */
	struct queue link;           /* in the list of active connections */
	uint64_t id;                 /* connection ID, or 0 if idle */
	struct node *node;           /* node handling the request, or NULL */
	uint64_t generation;         /* which of that node's successive processes handles it */
	bool response_started;       /* the client has received part of the response */
	bool accepted;               /* the node has read the request */
	bool in_progress;            /* the node has read the request and is still responding */
	int64_t arrived_us;          /* when it read the request, on its own clock */
	unsigned attempts;           /* number of times the request was sent */
	enum sim_http_mark mark;     /* of the current attempt */
	unsigned tried;              /* bitmask of the nodes it was sent to */
	int64_t last_us;             /* arrival time of the last queued part */
	struct queue parts;          /* response parts in transit to the client */
	struct http_request request; /* its strings point into text */
	struct buf text;
};

/* Send a request through the simulated load balancer. conn must be idle. The response is delivered
 * to conn->on_part. */
void sim_http_send(struct sim_http_conn *conn, const struct sim_http_request *request);
/* Close the connection from the client side, abandoning any request in progress, and free its
 * buffer. Safe to call on an idle connection. */
void sim_http_close(struct sim_http_conn *conn);

/* Reset the connection between the load balancer and the node, and lose any data in transit. */
void sim_http_break(struct sim_http_conn *conn);

/* Return what a node could tell about the last attempt of the connection's last request. One
 * without an Idempotency-Key counts as a first attempt. */
enum sim_http_mark sim_http_last_mark(const struct sim_http_conn *conn);

/* Return true if the connection has no request in progress. */
bool sim_http_is_idle(const struct sim_http_conn *conn);
/* Return the node handling the connection's request, or NULL if that process has exited or is
 * stalled, unreachable or not ready. */
const struct node *sim_http_serving_node(const struct sim_http_conn *conn);
/* Return an ID of the connection's current attempt, or 0 if the client cannot hear from its node:
 * that process has exited, or is stalled or unreachable. The node need not have a quorum. */
uint64_t sim_http_live_attempt(const struct sim_http_conn *conn);

/* Return the request on a connection, for use by a node's HTTP thread, or NULL if the connection
 * has closed. */
const struct http_request *sim_http_get_request(const struct world *w, uint64_t connection);

/* Record that node has read the request on a connection. */
void sim_http_on_accepted(struct node *node, uint64_t connection);
/* Call visit for each request that node has read and not yet responded to completely. */
void sim_http_each_request(struct node *node,
                           void (*visit)(void *arg, uint64_t connection, int64_t arrived_us),
                           void *arg);

/* Send a complete response from node to the client. Ignored if the connection has closed or the
 * process has crashed. */
void sim_http_respond(struct node *node, uint64_t connection, const struct http_response *response);

/* Start an SSE response from node to the client. Ignored if the connection has closed. */
void sim_http_stream_begin(struct node *node, uint64_t connection,
                           const struct http_response *response);

/* Send one SSE event or comment to the client, copying bytes. Ignored if the connection has
 * closed. */
void sim_http_stream_write(struct node *node, uint64_t connection, const void *bytes, size_t len);

/* End an SSE response. Ignored if the connection has closed. */
void sim_http_stream_end(struct node *node, uint64_t connection);

struct sim_http;

/* Create the client-facing network and load balancer of a simulation run. Free it with
 * sim_http_free(). */
struct sim_http *sim_http_new(struct world *w);

/* Free the state created by sim_http_new(). */
void sim_http_free(struct sim_http *http);
/* Handle EVENT_HTTP_DATA: deliver the request to its node if to_node is true, or else the next
 * response part to the client. */
void sim_http_deliver(struct world *w, uint64_t connection, bool to_node);
/* Run the load balancer's health checks if they are due, and drop connections to unhealthy
 * nodes. */
void sim_http_tick(struct world *w);
/* Start (delta 1) or end (delta -1) a partition between all clients and one node. Data sent
 * meanwhile arrives after healing, unless the load balancer has closed the connection. */
void sim_http_partition(struct world *w, unsigned node, int delta);

/* End all partitions between clients and nodes. */
void sim_http_heal(struct world *w);
/* Return true if at least one node in the bitmask is not partitioned from the clients. */
bool sim_http_any_reachable(const struct world *w, unsigned mask);
/* Return true if no node has been partitioned from the clients since since_us. */
bool sim_http_all_reachable_since(const struct world *w, int64_t since_us);
/* Handle the client connections of a process that has exited. If notify is true, its kernel closes
 * them; otherwise they hang until a load balancer detects the failure. */
void sim_http_on_process_exit(struct node *node, bool notify);

/* Lose the next result of a mutating call that the node sends to a client, and crash the node
 * crash_delay_us after that (FAULT_RESPONSE_CRASH). */
void sim_http_lose_next_result(struct node *node, int64_t crash_delay_us);

#endif
