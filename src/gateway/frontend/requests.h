/* Requests between the node's loop and the HTTP thread, other than those for the replicated state
 * (replication/replica/ipc.h).
 *
 * A request has a type and a payload, which is copied. Each direction has one enum of types here,
 * and one table of handlers in node/thread_requests.c. A notification is a request whose sender
 * does not wait for the reply. Requests and replies arrive in the order in which they were sent.
 * They never leave the process, so the numbers and the layout of payloads can change freely. */
#ifndef GATEWAY_FRONTEND_REQUESTS_H
#define GATEWAY_FRONTEND_REQUESTS_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "lib/base/queue.h"
#include "lib/base/status.h"

struct frontend;
struct replica_request;

/* --- From the HTTP thread to the node's loop ------------------------------------------------- */

/* What the HTTP thread can send to the node's loop. */
enum node_request_type {
	/* Notifications, with their payloads */
	TO_NODE_LOG,             /* struct frontend_log_line */
	TO_NODE_ALARM,           /* struct frontend_alarm */
	TO_NODE_DRAIN_STATUS,    /* struct drain_status */
	TO_NODE_HTTP_STATS,      /* struct frontend_stats */
	TO_NODE_CALL_STATS,      /* the used part of a struct call_stats */
	TO_NODE_UPSTREAM_STATS,  /* a struct upstream_stats for each upstream */
	TO_NODE_UPSTREAM_CONFIG, /* struct upstream_config_report */
	TO_NODE_CATALOG_STATUS,  /* the JSON of upstream_set_catalog_status() */
	TO_NODE_FILES_STATUS,    /* a string about the servers and rules files, or "" */
	TO_NODE_REVISION,        /* the revision in force, as its entry in revision_history() */
	TO_NODE_CHANGE_PROGRESS, /* JSON with the "id" of an `apply`, and its "progress" */
	TO_NODE_PREREQUISITES,   /* struct prerequisites */
	TO_NODE_COPY_COUNTS,     /* struct copy_counts */
	TO_NODE_REVIEW,          /* a pointer to a struct review; one at a time */

	/* Queries for an HTTP response. The reply is its body, and the code is its status. */
	TO_NODE_READYZ,
	TO_NODE_HEALTH,
	TO_NODE_METRICS,
	TO_NODE_OPENMETRICS,

	/* Other queries, with their replies */
	TO_NODE_MEMBERS, /* struct member_names */
	/* The data of the status page, as JSON. The payload is a uint64_t, the number of the first
	 * flight recorder line to include, and the code is the number of the next line. */
	TO_NODE_DASHBOARD,
	TO_NODE_DASHBOARD_UPDATE, /* the same, but empty if that line does not exist yet */

	NODE_REQUEST_TYPES
};

/* A request as its handler on the node's loop sees it. The reply is sent when the handler returns,
 * and the request is valid until then. */
struct node_request {
	enum node_request_type type;
	const void *payload; /* aligned to 8 bytes */
	size_t len;
	struct buf *reply; /* the handler appends to it */
	uint64_t code;     /* the handler may set it; initially 0 */
};

/* Send a query to the node's loop, preceded by the HTTP statistics if they have changed.
 * req->on_reply receives IPC_DONE with the code in query_code, or IPC_REJECTED, whose status is
 * ST_TIMEOUT if that loop is stalled. HTTP thread only. */
void frontend_query_node(struct frontend *f, struct replica_request *req,
                         enum node_request_type type, const void *payload, size_t len);
/* Send a notification to the node's loop. HTTP thread only. */
void frontend_notify_node(struct frontend *f, enum node_request_type type, const void *payload,
                          size_t len);

/* --- From the node's loop to the HTTP thread ------------------------------------------------- */

/* What the node's loop can send to the HTTP thread. Each handler documents its payload and reply.
 */
enum frontend_request_type {
	TO_FRONTEND_DRAIN,           /* drain_on_request() */
	TO_FRONTEND_ACCESS_QUERY,    /* gateway_on_access_query() */
	TO_FRONTEND_REVISION,        /* revisions_on_request() */
	TO_FRONTEND_UPDATE_UPSTREAM, /* gateway_on_update_request() */
	TO_FRONTEND_RESTART_SERVER,  /* restart_on_request() */
	TO_FRONTEND_SECRET,          /* secrets_on_request() */
	TO_FRONTEND_DEFINITIONS,     /* pins_on_definitions_request() */
	TO_FRONTEND_HOMES,           /* homes_on_request() */
	TO_FRONTEND_PROBE_SIGN_IN,   /* idp_monitor_on_probe_request() */
	TO_FRONTEND_LOG_LEVEL,       /* gateway_on_log_level() */
	TO_FRONTEND_LIST_CALLS,      /* calls_on_list_request() */
	TO_FRONTEND_LIST_NAMES,      /* catalog_names_on_request() */
	TO_FRONTEND_REVIEWED,        /* revision_changes_on_reviewed() */
	TO_FRONTEND_ADMITTED,        /* revision_files_on_admitted() */
	TO_FRONTEND_NEEDS,           /* gateway_on_needs_query() */
	TO_FRONTEND_TRUSTED_PROXIES, /* gateway_on_trusted_proxies() */
	FRONTEND_REQUEST_TYPES
};

/* The reply to a query of the node's loop. */
struct frontend_reply {
	/* The handler's status, or else ST_NOMEM, ST_TIMEOUT, or ST_CLOSED if there is no HTTP
	 * thread or the node is stopping. In those cases, the request may still take effect. */
	enum status st;
	struct bytes_view body;
};

/* A request whose reply the node's loop is waiting for. Embed it in the sender's state. */
struct frontend_query {
	/* Called exactly once, possibly before frontend_send_query() returns. It may free query.
	 * reply is valid only during the call. */
	void (*on_reply)(struct frontend_query *query, const struct frontend_reply *reply);
	int64_t timeout_us; /* 0 to wait indefinitely */
	struct queue link;  /* this and the following fields are private */
	uint64_t id;
	int64_t sent_us;
};

/* Send a request to the HTTP thread. query must stay valid until its on_reply is called. Call it on
 * the node's loop. f may be NULL. */
void frontend_send_query(struct frontend *f, struct frontend_query *query,
                         enum frontend_request_type type, const void *payload, size_t len);
/* Send a notification to the HTTP thread. Call it on the node's loop. f may be NULL. */
void frontend_send_notification(struct frontend *f, enum frontend_request_type type,
                                const void *payload, size_t len);
/* Ask the handler of a pending query to stop early. The query still gets its reply. Call it on the
 * node's loop. */
void frontend_cancel_query(struct frontend *f, const struct frontend_query *query);
/* Fail all pending and future queries with ST_CLOSED. Call it on the node's loop at shutdown, while
 * their senders can still respond. f may be NULL. */
void frontend_close_queries(struct frontend *f);

/* A request as its handler on the HTTP thread sees it. It is valid until frontend_reply(), or until
 * the services have closed. */
struct frontend_request {
	struct frontend *frontend;
	const void *payload; /* aligned to 8 bytes, and followed by a NUL */
	size_t len;
	/* The handler may set this to learn of frontend_cancel_query(). It must still reply. */
	void (*on_cancel)(struct frontend_request *request);
	struct queue handler_link; /* for a handler that keeps a queue of requests */
};

/* An entry of the handler table in frontend_config. */
struct frontend_handler {
	/* Must call frontend_reply(), now or later, even for a notification. */
	void (*handle)(struct frontend_request *request);
	size_t payload_min; /* in bytes; a shorter payload is a bug, and aborts the process */
};

/* Reply to a request with st and a copy of body, which may be NULL, and free the request. If body
 * has failed, the status is ST_NOMEM instead. HTTP thread only. */
void frontend_reply(struct frontend_request *request, enum status st, const struct buf *body);

#endif
