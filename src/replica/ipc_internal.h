/* Private definitions shared by ipc.c and ipc_session.c. */
#ifndef REPLICA_IPC_INTERNAL_H
#define REPLICA_IPC_INTERNAL_H

#include "replica/ipc.h"

/* hash buckets for IPC_FOLLOW requests, about one per open stream */
enum { FOLLOW_BUCKETS = 4096 };

/* The replica-side endpoint that executes requests from other threads. */
struct port {
	struct state *state;
	struct port_ops ops;
	/* pending IPC_FOLLOW requests, hashed by ticket */
	struct queue follows[FOLLOW_BUCKETS];
	struct queue owned;                   /* the subset that waits on a specific owner process */
	int64_t looked_us;                    /* time of the last owner liveness check */
};

/* Allocate a reply with a NUL-terminated copy of bytes. Returns NULL if out of memory. */
struct port_reply *port_reply_new(uint64_t ticket, enum port_outcome outcome, const uint8_t *bytes,
                                  size_t len);
/* Send a reply and take ownership of it. If r is NULL because allocation failed, send IPC_REJECTED
 * with ST_NOMEM instead. */
void port_reply(struct port *p, uint64_t ticket, struct port_reply *r);

/* Execute an IPC_SESSION request with a linearizable read. Takes ownership of the request. */
void port_take_session(struct port *p, struct port_request *q);

#endif
