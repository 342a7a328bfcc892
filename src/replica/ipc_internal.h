/* What the files of the port share, and nobody else needs. */
#ifndef REPLICA_IPC_INTERNAL_H
#define REPLICA_IPC_INTERNAL_H

#include "replica/ipc.h"

enum { FOLLOW_BUCKETS = 4096 }; /* a stream each */

struct port {
	struct state *state;
	struct port_ops ops;
	struct queue follows[FOLLOW_BUCKETS]; /* by ticket */
	struct queue owned;                   /* of them: those who wait for what a process does */
	int64_t looked_us;                    /* after them */
};

struct port_reply *port_reply_new(uint64_t ticket, enum port_outcome outcome, const uint8_t *bytes,
                                  size_t len);
/* Takes it. NULL: there was no memory for it, which the asker is told. */
void port_reply(struct port *p, uint64_t ticket, struct port_reply *r);

/* ipc_session.c. Takes the request. */
void port_take_session(struct port *p, struct port_request *q);

#endif
