/* What the files of frontend.h share. */
#ifndef FRONTEND_INTERNAL_H
#define FRONTEND_INTERNAL_H

#include <stdatomic.h>

#include "frontend/frontend.h"

struct live;
struct port;
struct thread;

enum {
	BUCKETS = 4096,            /* of clients, and of questions: a stream each */
	FOLLOW_BYTES = 64 << 10,   /* of events at a time: as much as a connection buffers */
	TOLD_BYTES_MAX = 64 << 20, /* of replies on their way: then followers wait */
	SLICE_US = 2000, /* on letters at a time: a tenth of a heartbeat on the replica's loop, and
	                    as much as on clients in the thread */
};

struct frontend {
	struct frontend_ops ops;
	struct frontend_config config;
	struct thread *thread;
	struct port *port;          /* on the node's loop */
	bool over;                  /* ... there is no thread any more */
	_Atomic(size_t) told_bytes; /* of replies that the thread has not taken yet */
	_Atomic(int64_t) due_us;    /* when that loop has to turn; 0: it is loading */
	_Atomic(bool) refusing;     /* see frontend_set_refusing() */
	_Atomic(uint64_t) ticks;    /* see frontend_ticks() */
	struct http_server *http;   /* in the thread, as all that follows */
	struct state *state;        /* its writes leave as messages */
	struct queue asks[BUCKETS]; /* by ticket */
	struct queue late;          /* of asks: made again, as there was much on its way */
	struct letter *held;        /* questions about sessions, while `holds` */
	bool holds;
	struct queue pages;            /* those of them that have to be answered soon */
	struct queue clients[BUCKETS]; /* by connection */
	uint64_t ticket;               /* the last one */
	struct histogram calls;        /* of MCP */
	struct frontend_counts counts;
	struct frontend_counts told; /* ... as the node has them */
	size_t n_services;           /* entries of config.services that are open */
};

/* replica_client.c */

/* As state_send_cb has it. */
void asks_write(void *arg, struct state_call *call, const uint8_t *bytes, size_t len);
/* As struct thread_ops has it. */
struct letter *asks_take_replies(void *arg, struct letter *oldest);
/* To the node; ticket: 0: nothing is wanted back. */
void asks_send_counts(struct frontend *f, uint64_t ticket, uint32_t page);
/* With each tick. */
void asks_refuse_late(struct frontend *f);
void asks_again(struct frontend *f);
/* True: others came meanwhile. */
bool asks_refuse_all(struct frontend *f);

#endif
