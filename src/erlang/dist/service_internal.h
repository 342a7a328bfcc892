/* Private declarations shared by the files that implement services.h. */
#ifndef ERLANG_DIST_SERVICE_INTERNAL_H
#define ERLANG_DIST_SERVICE_INTERNAL_H

#include "base/buf.h"
#include "erlang/dist/limits.h"
#include "erlang/dist/services.h"
#include "erlang/term/term.h"

/* Calling convention of an incoming Erlang RPC, which determines how its result is delivered. */
enum service_call_kind {
	RPC_GEN_CALL, /* send {Tag, Result} to an alias or a pid */
	RPC_LEGACY,   /* send {rex, Result} */
	RPC_ERPC,     /* exit with a reason such as {Res, return, Value} */
	RPC_SPAWN,    /* exit with an ordinary reason */
	RPC_CAST,     /* no reply */
};

enum { SPAWN_OPT_LINK = 1, SPAWN_OPT_MONITOR = 2 };

/* An incoming Erlang RPC that is still running, with the data needed to build its reply. */
struct service_call {
	struct service_call *next;
	uint64_t id;
	enum service_call_kind kind;
	unsigned options; /* SPAWN_OPT_* flags of a spawn request */
	struct buf terms; /* encoded {From, Tag, Result, {M, F, Args, []}} */
};

/* An incoming Erlang RPC, parsed from a distribution message. The terms are borrowed. */
struct service_request {
	enum service_call_kind kind;
	unsigned options;
	const struct term *from;       /* pid of the caller */
	const struct term *tag;        /* gen_call tag, spawn request ID, or nil */
	const struct term *result_tag; /* term that erpc expects in the exit reason, or nil */
	const struct term *module;
	const struct term *function;
	const struct term *args;
	const struct term *group_leader; /* NULL if absent */
};

/* Build the tuple {w, x, y, z} in the arena. Returns NULL if allocation fails. */
const struct term *service_tuple4(struct arena *a, const struct term *w, const struct term *x,
                                  const struct term *y, const struct term *z);
/* Return the element at zero-based index i if t is a tuple of size n, otherwise NULL. t may be
 * NULL. */
const struct term *service_tuple_get(const struct term *t, size_t n, size_t i);
/* Return true if t is a tuple of size n whose first element is the atom tag. t may be NULL. */
bool service_is_tagged(const struct term *t, size_t n, const char *tag);

/* Return true if t is not NULL and has the given type. */
bool service_is_type(const struct term *t, enum term_type type);

/* Build the pid that this node uses as the sender of its messages to the peer. */
const struct term *service_self_pid(const struct services *s, struct arena *a);
/* Check that the control term of every outgoing message in r was allocated. Returns ST_OK or
 * ST_NOMEM. */
enum status service_result_check(const struct service_result *r);

/* Append an outgoing message to ret->out, which holds at most two. payload may be NULL. */
void service_reply(struct service_result *ret, const struct term *control,
                   const struct term *payload);

/* Append a SEND message to ret->out that delivers payload to the given pid. */
void service_reply_send(struct arena *a, struct service_result *ret, const struct term *to,
                        const struct term *payload);

/* Append the gen_call reply {tag, value} to ret->out. It is addressed to the alias if tag is [alias
 * | Ref], and otherwise to the given pid. */
void service_reply_gen(const struct services *s, struct arena *a, struct service_result *ret,
                       const struct term *to, const struct term *tag, const struct term *value);
/* Append a monitor DOWN signal to ret->out. down holds the monitored process, the monitoring pid
 * and the monitor reference, in that order. */
void service_reply_down(const struct services *s, struct arena *a, struct service_result *ret,
                        const struct term *down[3], const struct term *reason);

/* Append an EXIT signal to ret->out, which notifies a linked process that from has exited. */
void service_reply_exit(const struct services *s, struct arena *a, struct service_result *ret,
                        const struct term *from, const struct term *to, const struct term *reason);

/* Append the SPAWN_REPLY for req to ret->out. result is the new pid or an error atom, and flags
 * holds the SPAWN_OPT_* options that took effect. */
void service_reply_spawn(struct arena *a, struct service_result *ret,
                         const struct service_request *req, unsigned flags,
                         const struct term *result);

/* Handle a message about a process that this node spawned on the peer. op and size are the opcode
 * and arity of the control tuple. Returns true with the event in *ret, or false if the message
 * concerns no such process. */
bool service_spawn_receive(const struct services *s, const struct dist_message *in, int op,
                           size_t size, struct service_result *ret);

/* Register an incoming RPC as pending call id and set a SERVICE_CALL event in *ret. A malformed
 * request is ignored, and one that exceeds SERVICE_CALLS_MAX is rejected with system_limit; both
 * return ST_OK without an event. */
enum status service_call_begin(struct services *s, struct arena *a,
                               const struct service_request *req, uint64_t id,
                               struct service_result *ret);
/* Find a pending call by ID. Returns the address of the list pointer that refers to it, or of the
 * terminating NULL pointer if there is no such call. */
struct service_call **service_call_find(struct services *s, uint64_t id);

/* Unlink and free the pending call *at, as located by service_call_find(). */
void service_call_remove(struct services *s, struct service_call **at);

/* Free a pending call without unlinking it from its list. */
void service_call_free(struct service_call *c);

#endif
