/* Private declarations of the HTTP frontend. */
#ifndef FRONTEND_INTERNAL_H
#define FRONTEND_INTERNAL_H

#include <stdatomic.h>

#include "frontend/frontend.h"

struct live;
struct port;
struct thread;

enum {
	BUCKETS = 4096,            /* size of the client and request hash tables; a stream uses both */
	FOLLOW_BYTES = 64 << 10,   /* event bytes per read; matches a connection's buffer */
	TOLD_BYTES_MAX = 64 << 20, /* stream reads are deferred above this backlog */
	/* time limit per batch of messages: a tenth of a heartbeat on the replica's loop, and equal
	 * to the HTTP thread's time slice for clients */
	SLICE_US = 2000,
};

/* State of the HTTP thread and of its message channel to the replica's event loop. */
struct frontend {
	struct frontend_ops ops;
	struct frontend_config config;
	struct thread *thread;
	struct port *port;          /* used on the replica's loop */
	bool over;                  /* the HTTP thread has exited; used on the replica's loop */
	_Atomic(size_t) told_bytes; /* replies not yet consumed by the HTTP thread */
	_Atomic(int64_t) due_us;    /* next deadline of the replica's loop; 0 while loading */
	_Atomic(bool) refusing;     /* see frontend_set_rejecting() */
	_Atomic(uint64_t) ticks;    /* see frontend_ticks() */
	/* this and the following fields are for the HTTP thread only */
	struct http_server *http;
	struct state *state;        /* forwards writes to the replica */
	struct queue asks[BUCKETS]; /* pending requests, hashed by ID */
	struct queue late;          /* stream reads to resend after backpressure */
	struct letter *held;        /* session reads queued while defer_reads is set */
	bool holds;
	struct queue pages;            /* pending status queries, oldest first */
	struct queue clients[BUCKETS]; /* hashed by connection ID */
	uint64_t ticket;
	struct histogram calls;        /* of MCP requests */
	struct frontend_counts counts;
	struct frontend_counts told; /* the values last sent to the node */
	size_t n_services;           /* entries of config.services that are open */
};

/* replica_client.c */

/* Forward an encoded write command to the replica's loop, and complete call when the reply arrives.
 * Implements state_send_cb; arg is the frontend. Copies bytes. */
void asks_write(void *arg, struct state_call *call, const uint8_t *bytes, size_t len);
/* Deliver a list of replica replies to their callbacks and free them, stopping after
 * MESSAGE_SLICE_US. Returns the unprocessed rest of the list, or NULL. Runs on the HTTP thread; arg
 * is the frontend. */
struct letter *asks_take_replies(void *arg, struct letter *oldest);
/* Send the replica a request for page, with the current HTTP statistics as its payload. A
 * request_id of 0 means that no reply is expected. */
void asks_send_counts(struct frontend *f, uint64_t ticket, uint32_t page);
/* Fail all pending status queries with ST_TIMEOUT if the replica's loop is stalled. Called on every
 * tick. */
void asks_refuse_late(struct frontend *f);

/* Resend the stream reads that were deferred by backpressure. Called on every tick. */
void asks_again(struct frontend *f);
/* Fail all pending replica requests with ST_CLOSED. Returns true if their callbacks submitted new
 * requests, in which case the caller must call it again. */
bool asks_refuse_all(struct frontend *f);

#endif
