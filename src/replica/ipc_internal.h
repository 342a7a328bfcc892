/* Private definitions shared by ipc.c and ipc_session.c. */
#ifndef REPLICA_IPC_INTERNAL_H
#define REPLICA_IPC_INTERNAL_H

#include "replica/ipc.h"

/* hash buckets for IPC_FOLLOW requests, about one per open stream */
enum { FOLLOW_BUCKETS = 4096 };

/* The replica-side endpoint that executes requests from other threads. */
struct ipc_server {
	struct state *state;
	struct ipc_ops ops;
	/* pending IPC_FOLLOW requests, hashed by ticket */
	struct queue follows[FOLLOW_BUCKETS];
	struct queue with_owner; /* the subset that waits on a specific owner process */
	int64_t last_poll_us;    /* time of the last owner liveness check */
};

/* Allocate a reply with a NUL-terminated copy of bytes. Returns NULL if out of memory. */
struct ipc_reply *ipc_reply_new(uint64_t ticket, enum ipc_outcome outcome, const uint8_t *bytes,
                                size_t len);
/* Send a reply and take ownership of it. If r is NULL because allocation failed, send IPC_REJECTED
 * with ST_NOMEM instead. */
void ipc_send_reply(struct ipc_server *server, uint64_t ticket, struct ipc_reply *r);

/* Execute an IPC_SESSION request with a linearizable read. Takes ownership of the request. */
void ipc_handle_session(struct ipc_server *server, struct ipc_request *request);

#endif
