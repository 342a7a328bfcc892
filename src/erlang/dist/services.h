/* The standard services that Erlang nodes expect of a peer: ping, RPC, monitors and links.
 *
 *     net_adm:ping     gen_call {is_auth, Node} to net_kernel
 *     rpc, erpc        SPAWN_REQUEST for erpc:execute_call/4; the exit reason is the result
 *     rpc (OTP < 23)   gen_call {call, M, F, Args, GroupLeader} to rex
 *     erl_call, ei     {Pid, {call, M, F, Args, user}} to rex
 *
 * Incoming calls are returned as events and completed asynchronously. Pending calls are tracked per
 * peer and freed with the connection, so a crashed caller leaks nothing. This module also
 * recognizes replies to outgoing gen_calls.
 * Unknown messages are ignored, as in Erlang/OTP.
 *
 * Funs cannot be run. A remote spawn can run only a function of the node's API, and no process
 * exists behind the pid that it returns. */
#ifndef ERLANG_DIST_SERVICES_H
#define ERLANG_DIST_SERVICES_H

#include <stddef.h>
#include <stdint.h>

#include "erlang/dist/control.h"
#include "erlang/dist/link_in.h"
#include "lib/base/status.h"

struct service_call;

/* Per-connection state of the standard Erlang node services (ping, RPC, monitors and links). */
struct services {
	struct dist_identity self;  /* local identity as seen by the peer; node is borrowed */
	bool payload_exit;          /* the peer accepts exit reasons as payloads */
	struct service_call *calls; /* pending incoming calls; owned list */
	size_t n_calls;
};

/* Event produced by a message from an Erlang peer. Its data is in struct service_result. */
enum service_event {
	SERVICE_NONE,
	SERVICE_CALL,  /* run module:function(args), then call services_complete_call() */
	SERVICE_REPLY, /* result is the reply to outgoing call id */
};

/* Outcome of an Erlang function call. value is the return value or the exception reason. */
struct service_outcome {
	const char *klass; /* "error", "exit" or "throw"; NULL for a normal return */
	const struct term *value;
};

/* Result of processing a message from an Erlang peer: an event to handle and replies to send. The
 * terms are allocated from the caller's arena. */
struct service_result {
	enum service_event event;
	struct dist_message out[2]; /* messages to send to the peer, in order */
	size_t n_out;
	const char *module; /* set for SERVICE_CALL */
	const char *function;
	const struct term *args;   /* a proper list */
	uint64_t id;               /* call_id for SERVICE_CALL, else the outgoing request's ID */
	const struct term *result; /* set for SERVICE_REPLY */
};

/* Initialize the service state for one peer connection. self->node must outlive s. Set payload_exit
 * if the peer accepts exit reasons as message payloads. */
void services_init(struct services *s, const struct dist_identity *self, bool payload_exit);

/* Free all pending calls from the peer without replying to them. */
void services_close(struct services *s);

/* Process a message from an Erlang peer and store the resulting event and replies in *ret. If the
 * message starts an RPC, it is assigned call_id. Unknown messages are ignored. Errors include
 * ST_MALFORMED for an invalid control message and ST_NOMEM. */
CHECKED enum status services_receive(struct services *s, struct arena *a,
                                     const struct dist_message *in, uint64_t call_id,
                                     struct service_result *ret);
/* Complete a pending incoming RPC and store the replies to send in ret->out. Returns ST_NOT_FOUND
 * if the remote caller is no longer waiting. On ST_NOMEM the call remains pending. */
CHECKED enum status services_complete_call(struct services *s, struct arena *a, uint64_t call_id,
                                           const struct service_outcome *outcome,
                                           struct service_result *ret);

/* Build the is_auth request that net_adm:ping/1 sends to net_kernel. The reply arrives as a
 * SERVICE_REPLY event with this id. The message's control term is NULL if allocation fails. */
struct dist_message services_build_ping(const struct services *s, struct arena *a, uint64_t id);

/* Build a request for the peer's RPC server (rex) to run module:function(args). The reply arrives
 * as a SERVICE_REPLY event with this id. The message's control term is NULL if allocation fails. */
struct dist_message services_build_rpc(const struct services *s, struct arena *a, uint64_t id,
                                       const char *module, const char *function,
                                       const struct term *args);

#endif
