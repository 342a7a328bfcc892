/* Private declarations of the HTTP frontend. */
#ifndef GATEWAY_FRONTEND_INTERNAL_H
#define GATEWAY_FRONTEND_INTERNAL_H

#include "gateway/frontend/frontend.h"
#include "gateway/frontend/queue_watch.h"
#include "replication/replica/peer_channel.h"
#include "replication/table/list.h"
#include "replication/table/mirror.h"

struct ipc_server;
struct loop_thread;

/* Table sizes and flow control limits of the HTTP thread. */
enum {
	FRONTEND_BUCKETS =
	    4096, /* size of the client and request hash tables; a stream uses both */
	STREAM_READ_BYTES = 64 << 10,      /* event bytes per read; matches a connection's buffer */
	QUEUED_REPLY_BYTES_MAX = 64 << 20, /* stream reads are deferred above this backlog */
	/* time limit per batch of messages: a tenth of a heartbeat on the replica's loop, and equal
	 * to the HTTP thread's time slice for clients */
	MESSAGE_SLICE_US = 2000,
	FRONTEND_MIRRORS_MAX = 2 * TABLES_MAX, /* some tables have two */
};

/* The HTTP thread's state of the channel to other nodes. */
struct frontend_peers {
	_Atomic(size_t) queued_bytes; /* messages not yet sent; reduced on the replica's loop */
	struct peer_route_list list;  /* the latest IPC_PEER_ROUTES */
	/* Per route, whether a message was rejected with ST_LIMIT and the reset is still due. The
	 * entry at list.n stands for all processes without a route. */
	bool rejected[MEMBERS_MAX + 1];
};

/* What the replica's loop needs in order to report a blocked HTTP thread to other nodes. */
struct frontend_watchdog {
	struct peer_route_list peers; /* the latest IPC_PEER_ROUTES */
	uint64_t ticks;               /* frontend.ticks at the last check */
	int64_t checked_us;
	int64_t
	    blocked_us; /* how long ticks has not changed while the replica's loop was running */
};

/* The tables that are mirrored on the HTTP thread. The list is complete before that thread starts,
 * and belongs to the replica's loop. */
struct frontend_mirrors {
	struct {
		const struct table *table;
		struct table_mirror *mirror; /* belongs to the HTTP thread */
		uint64_t position;           /* see table_encode_update() */
	} list[FRONTEND_MIRRORS_MAX];
	size_t n;
	uint64_t position;     /* tables_position() at the last updates */
	_Atomic(bool) is_lost; /* set by the HTTP thread, to be sent all rows again */
};

/* The queries that the replica's loop has sent to the HTTP thread. */
struct frontend_queries {
	struct queue pending; /* struct frontend_query */
	uint64_t last_id;
	bool closed; /* see frontend_close_queries() */
};

/* The HTTP thread's draining state. */
struct frontend_drain {
	struct drain_status status;
	struct drain_status reported; /* the status last sent to the node */
	int64_t since_us;             /* start of the current drain */
	int64_t busy_us;              /* when work was last seen, or since_us */
	/* Listening streams that have yet to be ended in batches. It never grows during a stop,
	 * because clients without a load balancer come back to this node. */
	size_t streams_left;
	int64_t batch_us; /* time of the latest batch, or of the start of the phase */
	bool may_pace;    /* see struct drain_request */
};

/* State of the HTTP thread and of its message channel to the replica's event loop. */
struct frontend {
	struct frontend_ops ops;
	struct frontend_config config;
	struct loop_thread *thread;
	struct ipc_server *ipc; /* used on the replica's loop */
	bool stopped;           /* the HTTP thread has exited; used on the replica's loop */
	_Atomic(size_t) queued_reply_bytes; /* replies not yet consumed by the HTTP thread */
	_Atomic(int64_t) due_us; /* next deadline of the replica's loop; 0 while loading */
	_Atomic(bool) rejecting; /* see frontend_set_rejecting() */
	_Atomic(bool) disk_hung; /* see frontend_set_disk_hung() */
	_Atomic(int64_t) agreed_offset_us; /* see frontend_set_agreed_clock() */
	_Atomic(uint64_t) ticks;           /* see frontend_ticks() */
	struct frontend_peers peers;
	struct frontend_mirrors mirrors;
	struct frontend_watchdog watchdog; /* used on the replica's loop */
	struct frontend_queries queries;   /* likewise */
	uint64_t probe_ticket;             /* of the latest query for a probe; likewise */
	/* this and the following fields are for the HTTP thread only */
	struct http_server *http;
	struct frontend_drain drain;
	struct queue_watch queue_watch;
	struct queue open_requests;              /* from the node, awaiting frontend_reply() */
	struct state *state;                     /* forwards writes to the replica */
	struct queue requests[FRONTEND_BUCKETS]; /* pending requests, hashed by ID */
	struct queue retry_queue;                /* stream reads to resend after backpressure */
	struct queue status_queries;             /* pending status queries, oldest first */
	struct queue clients[FRONTEND_BUCKETS];  /* hashed by connection ID */
	bool alarms[ALARM_COUNT];                /* raised with frontend_set_alarm() */
	uint64_t stalled_ticks; /* consecutive ticks on which the replica's loop was overdue */
	int64_t tick_us;        /* the latest tick */
	int64_t resumed_us;     /* the latest tick that followed a pause */
	int64_t failed_us;      /* see frontend_has_just_failed() */
	uint64_t last_request_id;
	uint64_t applied_index;   /* see frontend_applied_index() */
	uint32_t state_version;   /* see frontend_state_version() */
	uint64_t cluster_id;      /* see frontend_cluster_id() */
	struct histogram latency; /* of MCP requests */
	struct frontend_stats stats;
	struct frontend_stats reported_stats; /* the values last sent to the node */
	size_t n_services;                    /* entries of config.services that are open */
};

/* peers.c */

/* Implements ipc_ops.on_peer_dequeued. Runs on the replica's loop; arg is the frontend. */
void frontend_peers_on_dequeued(void *arg, size_t len);
/* If the HTTP thread is blocked, report that to other nodes. Runs on the replica's loop. */
void frontend_peers_report_blocked(struct frontend *f);
/* Handle a notification from the peer channel (IPC_PEER_MESSAGE and the following outcomes). */
void frontend_peers_dispatch(struct frontend *f, const struct ipc_reply *reply);
/* If the send queue has room, report a reset at both ends for each process to which a message was
 * rejected. Called on every tick. */
void frontend_peers_resume(struct frontend *f);

/* Return the client attached to a connection, or NULL. */
struct frontend_client *frontend_find_client(struct frontend *f, uint64_t connection);

/* drain.c */

/* While draining, count the remaining work, report it to the node if it has changed, and enter
 * DRAIN_CLOSED when that is due. Called on every tick. */
void drain_tick(struct frontend *f);

/* tables.c; these run on the replica's loop */

/* Execute an IPC_TABLE request, and take ownership of it. */
void frontend_tables_execute(struct frontend *f, struct ipc_request *message);
/* Send the mirrored tables that have changed. Must precede every reply. */
void frontend_tables_send_mirrors(struct frontend *f);
/* Apply a reply with the outcome IPC_MIRROR. HTTP thread only. */
void frontend_tables_update_mirror(struct frontend *f, const struct ipc_reply *reply);

/* requests.c */

/* Values of mailbox_message.kind between the two loops. requests.c defines all but the first. */
enum frontend_message_kind {
	FRONTEND_MESSAGE_IPC =
	    0, /* a struct ipc_request or, to the HTTP thread, a struct ipc_reply */
	FRONTEND_MESSAGE_REQUEST,
	FRONTEND_MESSAGE_CANCEL,
	FRONTEND_MESSAGE_REPLY,
};

/* Pass a FRONTEND_MESSAGE_REPLY to its query, if that is still pending, and free the message. Runs
 * on the replica's loop. */
void frontend_queries_on_reply(struct frontend *f, struct mailbox_message *message);
/* Fail the queries whose timeout has passed. Runs on the replica's loop. */
void frontend_queries_expire(struct frontend *f);
/* Pass a FRONTEND_MESSAGE_REQUEST to its handler, and take ownership of it. HTTP thread only. */
void frontend_requests_dispatch(struct frontend *f, struct mailbox_message *message);
/* Report a FRONTEND_MESSAGE_CANCEL to the query's handler, unless that has replied, and free the
 * message. HTTP thread only. */
void frontend_requests_cancel(struct frontend *f, struct mailbox_message *message);
/* Free the requests that got no reply, after the HTTP thread has ended. */
void frontend_requests_free(struct frontend *f);

/* replica_client.c */

/* Send a request with a copy of payload to the replica's loop. req receives the reply. */
void replica_client_send(struct frontend *f, struct replica_request *req,
                         enum ipc_request_type type, struct bytes_view payload);
/* Pass a reply to the HTTP thread, and take ownership of it. Runs on the replica's loop. */
void replica_client_deliver(struct frontend *f, struct ipc_reply *reply);
/* Forward an encoded write command to the replica's loop, and complete call when the reply arrives.
 * Implements state_send_cb; arg is the frontend. Copies bytes. */
void replica_client_write(void *arg, struct state_write *call, const uint8_t *bytes, size_t len);
/* Deliver a list of replica replies to their callbacks and free them, stopping after
 * MESSAGE_SLICE_US. Returns the unprocessed rest of the list, or NULL. Runs on the HTTP thread; arg
 * is the frontend. */
struct mailbox_message *replica_client_dispatch_replies(void *arg, struct mailbox_message *oldest);
/* Send the HTTP statistics to the replica's event loop if they have changed. */
void replica_client_send_stats(struct frontend *f);
/* Fail all pending status queries with ST_TIMEOUT if the replica's loop is stalled. Called on every
 * tick. */
void replica_client_expire_queries(struct frontend *f);

/* Resend the stream reads that were deferred by backpressure. Called on every tick. */
void replica_client_retry_reads(struct frontend *f);
/* Fail all pending replica requests with ST_CLOSED. Returns true if their callbacks submitted new
 * requests, in which case the caller must call it again. */
bool replica_client_fail_all(struct frontend *f);

#endif
