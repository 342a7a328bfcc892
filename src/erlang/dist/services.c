/* Dispatch of control messages from Erlang nodes. See services.h. */
#include "erlang/dist/services.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "erlang/dist/limits.h"
#include "erlang/term/term.h"
#include "lib/base/alloc.h"
#include "lib/base/arena.h"
#include "lib/base/buf.h"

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
};

/* Build the tuple {w, x, y, z} in the arena. Returns NULL if allocation fails. */
static const struct term *service_tuple4(struct arena *a, const struct term *w,
                                         const struct term *x, const struct term *y,
                                         const struct term *z);
/* Return the element at zero-based index i if t is a tuple of size n, otherwise NULL. t may be
 * NULL. */
static const struct term *service_tuple_get(const struct term *t, size_t n, size_t i);
/* Return true if t is a tuple of size n whose first element is the atom tag. t may be NULL. */
static bool service_is_tagged(const struct term *t, size_t n, const char *tag);

/* Return true if t is not NULL and has the given type. */
static bool service_is_type(const struct term *t, enum term_type type);

/* Build the pid that this node uses as the sender of its messages to the peer. */
static const struct term *service_self_pid(const struct services *s, struct arena *a);
/* Check that the control term of every outgoing message in r was allocated. Returns ST_OK or
 * ST_NOMEM. */
static enum status service_result_check(const struct service_result *r);

/* Append an outgoing message to ret->out, which holds at most two. payload may be NULL. */
static void service_reply(struct service_result *ret, const struct term *control,
                          const struct term *payload);

/* Append a SEND message to ret->out that delivers payload to the given pid. */
static void service_reply_send(struct arena *a, struct service_result *ret, const struct term *to,
                               const struct term *payload);

/* Append the gen_call reply {tag, value} to ret->out. It is addressed to the alias if tag is [alias
 * | Ref], and otherwise to the given pid. */
static void service_reply_gen(const struct services *s, struct arena *a, struct service_result *ret,
                              const struct term *to, const struct term *tag,
                              const struct term *value);
/* Append a monitor DOWN signal to ret->out. down holds the monitored process, the monitoring pid
 * and the monitor reference, in that order. */
static void service_reply_down(const struct services *s, struct arena *a,
                               struct service_result *ret, const struct term *down[3],
                               const struct term *reason);

/* Append an EXIT signal to ret->out, which notifies a linked process that from has exited. */
static void service_reply_exit(const struct services *s, struct arena *a,
                               struct service_result *ret, const struct term *from,
                               const struct term *to, const struct term *reason);

/* Append the SPAWN_REPLY for req to ret->out. result is the new pid or an error atom, and flags
 * holds the SPAWN_OPT_* options that took effect. */
static void service_reply_spawn(struct arena *a, struct service_result *ret,
                                const struct service_request *req, unsigned flags,
                                const struct term *result);

/* Register an incoming RPC as pending call id and set a SERVICE_CALL event in *ret. A malformed
 * request is ignored, and one that exceeds SERVICE_CALLS_MAX is rejected with system_limit; both
 * return ST_OK without an event. */
static enum status service_call_begin(struct services *s, struct arena *a,
                                      const struct service_request *req, uint64_t id,
                                      struct service_result *ret);
/* Find a pending call by ID. Returns the address of the list pointer that refers to it, or of the
 * terminating NULL pointer if there is no such call. */
static struct service_call **service_call_find(struct services *s, uint64_t id);

/* Unlink and free the pending call *at, as located by service_call_find(). */
static void service_call_remove(struct services *s, struct service_call **at);

/* Free a pending call without unlinking it from its list. */
static void service_call_free(struct service_call *c);

void services_init(struct services *s, const struct dist_identity *self, bool payload_exit)
{
	memset(s, 0, sizeof *s);
	s->self = *self;
	s->payload_exit = payload_exit;
}

void services_close(struct services *s)
{
	struct service_call *next;

	for (struct service_call *c = s->calls; c != NULL; c = next) {
		next = c->next;
		service_call_free(c);
	}
	memset(s, 0, sizeof *s);
}

/* Parse {Kind, Module, Function, Args, GroupLeader} into *req. kind is "call", which also matches
 * block_call, or "cast". */
static bool parse_rex_request(const struct term *t, const char *kind, struct service_request *req)
{
	if (!service_is_tagged(t, 5, kind) &&
	    !(strcmp(kind, "call") == 0 && service_is_tagged(t, 5, "block_call")))
		return false;
	req->module = term_element(t, 1);
	req->function = term_element(t, 2);
	req->args = term_element(t, 3);
	return true;
}

static enum status on_rex_message(struct services *s, struct arena *a, const struct term *payload,
                                  uint64_t id, struct service_result *ret)
{
	struct service_request req = {.tag = term_nil(a), .result_tag = term_nil(a)};

	if (service_is_tagged(payload, 3, "$gen_call") &&
	    parse_rex_request(term_element(payload, 2), "call", &req)) {
		req.kind = RPC_GEN_CALL;
		req.from = service_tuple_get(term_element(payload, 1), 2, 0);
		req.tag = service_tuple_get(term_element(payload, 1), 2, 1);
		return service_call_begin(s, a, &req, id, ret);
	}
	if (service_is_tagged(payload, 2, "$gen_cast") &&
	    parse_rex_request(term_element(payload, 1), "cast", &req)) {
		req.kind = RPC_CAST;
		req.from = service_self_pid(s, a);
		return service_call_begin(s, a, &req, id, ret);
	}
	if (parse_rex_request(service_tuple_get(payload, 2, 1), "call", &req)) {
		req.kind = RPC_LEGACY;
		req.from = term_element(payload, 0);
		return service_call_begin(s, a, &req, id, ret);
	}
	return ST_OK;
}

/* Reply to the {is_auth, Node} request of net_adm:ping/1. The reply is always yes, because the
 * handshake has already authenticated the peer. */
static void on_net_kernel_message(struct services *s, struct arena *a, const struct term *payload,
                                  struct service_result *ret)
{
	const struct term *from;

	if (!service_is_tagged(payload, 3, "$gen_call") ||
	    !service_is_tagged(term_element(payload, 2), 2, "is_auth"))
		return;
	from = term_element(payload, 1);
	if (service_is_type(service_tuple_get(from, 2, 0), TERM_PID))
		service_reply_gen(s, a, ret, term_element(from, 0), term_element(from, 1),
		                  term_atom(a, "yes"));
}

static enum status on_reg_send(struct services *s, struct arena *a, const struct dist_message *in,
                               uint64_t id, struct service_result *ret)
{
	const struct term *name = term_element(in->control, 3);

	if (term_is_atom(name, "rex"))
		return on_rex_message(s, a, in->payload, id, ret);
	if (term_is_atom(name, "net_kernel"))
		on_net_kernel_message(s, a, in->payload, ret);
	return ST_OK;
}

/* Handle a message sent to a local pid or alias. {Ref, Reply} with a locally created reference is
 * the reply to an outgoing call. */
static void on_send(const struct services *s, const struct dist_message *in,
                    struct service_result *ret)
{
	const struct term *tag = service_tuple_get(in->payload, 2, 0);

	if (!dist_ref_number(tag, &s->self, &ret->id))
		return;
	ret->event = SERVICE_REPLY;
	ret->result = term_element(in->payload, 1);
}

/* Return true if target is a live local pid or a registered name that this node provides. */
static bool process_exists(struct services *s, const struct term *target)
{
	uint64_t number;

	if (dist_pid_number(target, &s->self, &number))
		return number == DIST_PID_SELF ||
		       (number >= DIST_PID_CALL_BASE &&
		        *service_call_find(s, number - DIST_PID_CALL_BASE) != NULL);
	return term_is_atom(target, "net_kernel") || term_is_atom(target, "rex") ||
	       term_is_atom(target, "erlmcp");
}

/* {MONITOR_P, FromPid, ToProc, Ref} */
static void on_monitor(struct services *s, struct arena *a, const struct term *control,
                       struct service_result *ret)
{
	const struct term *down[3] = {term_element(control, 2), term_element(control, 1),
	                              term_element(control, 3)};

	if (!process_exists(s, down[0]))
		service_reply_down(s, a, ret, down, term_atom(a, "noproc"));
}

/* Return true if ref is the call's request ID, tag or alias. */
static bool call_matches_ref(const struct service_call *c, struct arena *a, const struct term *ref)
{
	const struct term *saved;
	const struct term *tag;
	size_t used;

	if (term_decode(a, c->terms.base, c->terms.len, &used, &saved) != ST_OK)
		return false;
	tag = term_element(saved, 1);
	if (service_is_type(tag, TERM_CONS))
		tag = term_tail(tag);
	return term_compare(tag, ref, true) == 0;
}

/* Handle {DEMONITOR_P, FromPid, ToProc, Ref}. The caller exited or timed out, so drop its call. */
static void on_demonitor(struct services *s, struct arena *a, const struct term *control)
{
	const struct term *ref = term_element(control, 3);

	for (struct service_call **at = &s->calls; *at != NULL; at = &(*at)->next) {
		if ((*at)->kind != RPC_CAST && call_matches_ref(*at, a, ref)) {
			service_call_remove(s, at);
			return;
		}
	}
}

static unsigned parse_spawn_options(const struct term *list)
{
	unsigned options = 0;

	for (; service_is_type(list, TERM_CONS); list = term_tail(list)) {
		const struct term *o = term_head(list);

		if (term_is_atom(o, "link"))
			options |= SPAWN_OPT_LINK;
		if (term_is_atom(o, "monitor") || service_is_tagged(o, 2, "monitor"))
			options |= SPAWN_OPT_MONITOR;
	}
	return options;
}

/* Extract the target function from erpc:execute_call(Res, M, F, Args) or erpc:execute_cast(M, F,
 * Args), the wrappers that erpc and rpc spawn. */
static void unwrap_erpc_call(struct service_request *req, const struct term *args)
{
	req->args = args;
	if (!term_is_atom(req->module, "erpc"))
		return;
	if (term_is_atom(req->function, "execute_call") && term_length(args) == 4) {
		req->kind = RPC_ERPC;
		req->result_tag = term_head(args);
		args = term_tail(args);
	} else if (!term_is_atom(req->function, "execute_cast") || term_length(args) != 3) {
		return;
	}
	req->module = term_head(args);
	req->function = term_head(term_tail(args));
	req->args = term_head(term_tail(term_tail(args)));
}

/* Handle {SPAWN_REQUEST, ReqId, From, GroupLeader, {Module, Function, Arity}, OptList}. The payload
 * is the argument list. */
static enum status on_spawn(struct services *s, struct arena *a, const struct dist_message *in,
                            uint64_t id, struct service_result *ret)
{
	const struct term *mfa = term_element(in->control, 4);
	struct service_request req = {.kind = RPC_SPAWN, .result_tag = term_nil(a)};
	enum status st;

	req.tag = term_element(in->control, 1);
	req.from = term_element(in->control, 2);
	req.module = service_tuple_get(mfa, 3, 0);
	req.function = service_tuple_get(mfa, 3, 1);
	req.options = parse_spawn_options(term_element(in->control, 5));
	if (!service_is_type(req.from, TERM_PID) || req.module == NULL || in->payload == NULL)
		return ST_OK;
	unwrap_erpc_call(&req, in->payload);
	st = service_call_begin(s, a, &req, id, ret);
	if (st == ST_OK && ret->event == SERVICE_NONE && ret->n_out == 0)
		service_reply_spawn(a, ret, &req, 0,
		                    term_type(in->payload) == TERM_ATOM ? in->payload
		                                                        : term_atom(a, "badarg"));
	return st;
}

/* {LINK, FromPid, ToPid} */
static void on_link(struct services *s, struct arena *a, const struct term *control,
                    struct service_result *ret)
{
	if (!process_exists(s, term_element(control, 2)))
		service_reply_exit(s, a, ret, term_element(control, 2), term_element(control, 1),
		                   term_atom(a, "noproc"));
}

/* Acknowledge {UNLINK_ID, Id, FromPid, ToPid} with {UNLINK_ID_ACK, Id, ToPid, FromPid}. */
static void on_unlink(struct arena *a, const struct term *control, struct service_result *ret)
{
	service_reply(ret,
	              service_tuple4(a, term_int(a, CONTROL_UNLINK_ID_ACK),
	                             term_element(control, 1), term_element(control, 3),
	                             term_element(control, 2)),
	              NULL);
}

/* Return the opcode of a control tuple and store its arity in *ret_size. Returns 0 if the term is
 * not a valid control tuple. */
static int parse_control_op(const struct term *control, size_t *ret_size)
{
	const struct term *op;

	if (!service_is_type(control, TERM_TUPLE) || term_tuple_size(control) == 0)
		return 0;
	op = term_element(control, 0);
	if (term_type(op) != TERM_INT)
		return 0;
	*ret_size = term_tuple_size(control);
	return term_int_value(op) > 0 && term_int_value(op) < 64 ? (int)term_int_value(op) : 0;
}

static enum status dispatch_control(struct services *s, struct arena *a,
                                    const struct dist_message *in, uint64_t call_id,
                                    struct service_result *r)
{
	size_t size = 0;
	int op = parse_control_op(in->control, &size);

	if ((op == CONTROL_REG_SEND && size == 4) || (op == CONTROL_REG_SEND_TT && size == 5))
		return in->payload == NULL ? ST_MALFORMED : on_reg_send(s, a, in, call_id, r);
	if ((op == CONTROL_SPAWN_REQUEST && size == 6) ||
	    (op == CONTROL_SPAWN_REQUEST_TT && size == 7))
		return on_spawn(s, a, in, call_id, r);
	if (op == CONTROL_SEND || op == CONTROL_SEND_TT || op == CONTROL_SEND_SENDER ||
	    op == CONTROL_SEND_SENDER_TT || op == CONTROL_ALIAS_SEND || op == CONTROL_ALIAS_SEND_TT)
		on_send(s, in, r);
	else if (op == CONTROL_MONITOR_P && size == 4)
		on_monitor(s, a, in->control, r);
	else if (op == CONTROL_DEMONITOR_P && size == 4)
		on_demonitor(s, a, in->control);
	else if (op == CONTROL_LINK && size == 3)
		on_link(s, a, in->control, r);
	else if (op == CONTROL_UNLINK_ID && size == 4)
		on_unlink(a, in->control, r);
	else if (op == 0)
		return ST_MALFORMED;
	return ST_OK;
}

enum status services_receive(struct services *s, struct arena *a, const struct dist_message *in,
                             uint64_t call_id, struct service_result *ret)
{
	struct service_result r;
	enum status st;

	memset(&r, 0, sizeof r);
	st = dispatch_control(s, a, in, call_id, &r);
	if (st != ST_OK)
		return st;
	if (a->failed || service_result_check(&r) != ST_OK) {
		/* The caller will never see the event, so drop the call that was just
		 * registered. */
		if (r.event == SERVICE_CALL)
			service_call_remove(s, service_call_find(s, call_id));
		return ST_NOMEM;
	}
	*ret = r;
	return ST_OK;
}

/* Build a {'$gen_call', {Pid, Ref}, Request} message addressed to a registered name. */
static struct dist_message build_gen_call(const struct services *s, struct arena *a, uint64_t id,
                                          const char *name, const struct term *request)
{
	const struct term *pid = service_self_pid(s, a);
	const struct term *from = term_tuple2(a, pid, dist_make_ref(a, &s->self, id));
	struct dist_message m;

	m.control = service_tuple4(a, term_int(a, CONTROL_REG_SEND), pid, term_atom(a, ""),
	                           term_atom(a, name));
	m.payload = term_tuple3(a, term_atom(a, "$gen_call"), from, request);
	if (m.payload == NULL)
		m.control = NULL;
	return m;
}

struct dist_message services_build_ping(const struct services *s, struct arena *a, uint64_t id)
{
	return build_gen_call(s, a, id, "net_kernel",
	                      term_tuple2(a, term_atom(a, "is_auth"), term_atom(a, s->self.node)));
}

struct dist_message services_build_rpc(const struct services *s, struct arena *a, uint64_t id,
                                       const char *module, const char *function,
                                       const struct term *args)
{
	const struct term *items[5] = {term_atom(a, "call"), term_atom(a, module),
	                               term_atom(a, function), args, term_atom(a, "user")};

	return build_gen_call(s, a, id, "rex", term_tuple(a, items, 5));
}

/* Construction of replies to requests from Erlang nodes. See services.h. */

static const struct term *service_tuple4(struct arena *a, const struct term *w,
                                         const struct term *x, const struct term *y,
                                         const struct term *z)
{
	const struct term *items[] = {w, x, y, z};

	return term_tuple(a, items, 4);
}

static const struct term *service_tuple_get(const struct term *t, size_t n, size_t i)
{
	if (t == NULL || term_type(t) != TERM_TUPLE || term_tuple_size(t) != n)
		return NULL;
	return term_element(t, i);
}

static bool service_is_tagged(const struct term *t, size_t n, const char *tag)
{
	const struct term *x = service_tuple_get(t, n, 0);

	return x != NULL && term_is_atom(x, tag);
}

static bool service_is_type(const struct term *t, enum term_type type)
{
	return t != NULL && term_type(t) == type;
}

static void service_reply(struct service_result *ret, const struct term *control,
                          const struct term *payload)
{
	assert(ret->n_out < 2);
	ret->out[ret->n_out].control = control;
	ret->out[ret->n_out].payload = payload;
	ret->n_out++;
}

static const struct term *service_self_pid(const struct services *s, struct arena *a)
{
	return dist_make_pid(a, &s->self, DIST_PID_SELF);
}

/* {SEND, Unused, ToPid}: "Unused is kept for backward compatibility". */
static void service_reply_send(struct arena *a, struct service_result *ret, const struct term *to,
                               const struct term *payload)
{
	service_reply(ret, term_tuple3(a, term_int(a, CONTROL_SEND), term_atom(a, ""), to),
	              payload);
}

/* {ALIAS_SEND, FromPid, Alias} */
static void service_reply_alias(const struct services *s, struct arena *a,
                                struct service_result *ret, const struct term *alias,
                                const struct term *payload)
{
	service_reply(
	    ret, term_tuple3(a, term_int(a, CONTROL_ALIAS_SEND), service_self_pid(s, a), alias),
	    payload);
}

static void service_reply_gen(const struct services *s, struct arena *a, struct service_result *ret,
                              const struct term *to, const struct term *tag,
                              const struct term *value)
{
	const struct term *reply = term_tuple2(a, tag, value);

	if (service_is_type(tag, TERM_CONS) && term_is_atom(term_head(tag), "alias") &&
	    service_is_type(term_tail(tag), TERM_REF))
		service_reply_alias(s, a, ret, term_tail(tag), reply);
	else
		service_reply_send(a, ret, to, reply);
}

/* {MONITOR_P_EXIT, FromProc, ToPid, Ref, Reason}, or the variant with Reason as the payload. */
static void service_reply_down(const struct services *s, struct arena *a,
                               struct service_result *ret, const struct term *down[3],
                               const struct term *reason)
{
	const struct term *items[5] = {NULL, down[0], down[1], down[2], reason};

	if (s->payload_exit) {
		items[0] = term_int(a, CONTROL_PAYLOAD_MONITOR_P_EXIT);
		service_reply(ret, term_tuple(a, items, 4), reason);
	} else {
		items[0] = term_int(a, CONTROL_MONITOR_P_EXIT);
		service_reply(ret, term_tuple(a, items, 5), NULL);
	}
}

/* {EXIT, FromPid, ToPid, Reason}, or the variant with Reason as the payload. */
static void service_reply_exit(const struct services *s, struct arena *a,
                               struct service_result *ret, const struct term *from,
                               const struct term *to, const struct term *reason)
{
	if (s->payload_exit)
		service_reply(ret, term_tuple3(a, term_int(a, CONTROL_PAYLOAD_EXIT), from, to),
		              reason);
	else
		service_reply(ret, service_tuple4(a, term_int(a, CONTROL_EXIT), from, to, reason),
		              NULL);
}

/* {SPAWN_REPLY, ReqId, To, Flags, Result} */
static void service_reply_spawn(struct arena *a, struct service_result *ret,
                                const struct service_request *req, unsigned flags,
                                const struct term *result)
{
	const struct term *items[5] = {term_int(a, CONTROL_SPAWN_REPLY), req->tag, req->from,
	                               term_int(a, flags), result};

	service_reply(ret, term_tuple(a, items, 5), NULL);
}

/* Term constructors return NULL when the arena is exhausted, so one final check is enough. */
static enum status service_result_check(const struct service_result *r)
{
	for (size_t i = 0; i < r->n_out; i++) {
		if (r->out[i].control == NULL)
			return ST_NOMEM;
	}
	return ST_OK;
}

/* Tracking and completion of the pending RPCs from one peer. See services.h. */

static void service_call_free(struct service_call *c)
{
	buf_close(&c->terms);
	free(c);
}

static const struct term *call_pid(const struct services *s, struct arena *a, uint64_t id)
{
	return dist_make_pid(a, &s->self, DIST_PID_CALL_BASE + id);
}

static struct service_call **service_call_find(struct services *s, uint64_t id)
{
	struct service_call **at = &s->calls;

	while (*at != NULL && (*at)->id != id)
		at = &(*at)->next;
	return at;
}

static void service_call_remove(struct services *s, struct service_call **at)
{
	struct service_call *c = *at;

	*at = c->next;
	s->n_calls--;
	service_call_free(c);
}

/* Reject a call with system_limit because the pending call table is full. */
static void reject_call(const struct services *s, struct arena *a,
                        const struct service_request *req, struct service_result *ret)
{
	const struct term *reason = term_atom(a, "system_limit");
	const struct term *badrpc = term_tuple2(a, term_atom(a, "badrpc"), reason);

	switch (req->kind) {
	case RPC_GEN_CALL:
		service_reply_gen(s, a, ret, req->from, req->tag, badrpc);
		break;
	case RPC_LEGACY:
		service_reply_send(a, ret, req->from, term_tuple2(a, term_atom(a, "rex"), badrpc));
		break;
	case RPC_ERPC:
	case RPC_SPAWN:
		service_reply_spawn(a, ret, req, 0, reason);
		break;
	case RPC_CAST:
		break;
	}
}

static enum status add_pending_call(struct services *s, struct arena *a,
                                    const struct service_request *req, uint64_t id)
{
	const struct term *nil = term_nil(a);
	const struct term *mfa = service_tuple4(a, req->module, req->function, req->args, nil);
	const struct term *saved = service_tuple4(a, req->from, req->tag, req->result_tag, mfa);
	struct service_call *c = xcalloc(1, sizeof *c);
	enum status st;

	c->id = id;
	c->kind = req->kind;
	c->options = req->options;
	buf_init(&c->terms, SERVICE_ARENA_MAX);
	st = saved == NULL ? ST_NOMEM : term_encode(saved, &c->terms);
	if (st != ST_OK) {
		service_call_free(c);
		return st;
	}
	c->next = s->calls;
	s->calls = c;
	s->n_calls++;
	return ST_OK;
}

static enum status service_call_begin(struct services *s, struct arena *a,
                                      const struct service_request *req, uint64_t id,
                                      struct service_result *ret)
{
	enum status st;

	if (!service_is_type(req->from, TERM_PID) || !service_is_type(req->module, TERM_ATOM) ||
	    !service_is_type(req->function, TERM_ATOM) || term_length(req->args) < 0)
		return ST_OK;
	if (s->n_calls == SERVICE_CALLS_MAX) {
		reject_call(s, a, req, ret);
		return ST_OK;
	}
	st = add_pending_call(s, a, req, id);
	if (st != ST_OK)
		return st;
	if (req->kind == RPC_ERPC || req->kind == RPC_SPAWN)
		service_reply_spawn(a, ret, req, req->options, call_pid(s, a, id));
	ret->event = SERVICE_CALL;
	ret->id = id;
	ret->module = term_atom_text(req->module);
	ret->function = term_atom_text(req->function);
	ret->args = req->args;
	return ST_OK;
}

/* Build {Reason, [{M, F, Args, []}]}, the exit reason of a process with an uncaught error. */
static const struct term *reason_with_stacktrace(struct arena *a, const struct term *reason,
                                                 const struct term *mfa)
{
	return term_tuple2(a, reason, term_cons(a, mfa, term_nil(a)));
}

/* Build the result of rpc:call/4. Returned and thrown values are passed unchanged; errors and exits
 * become {badrpc, {'EXIT', Reason}}. */
static const struct term *rex_result(struct arena *a, const struct service_outcome *o,
                                     const struct term *mfa)
{
	const struct term *reason = o->value;

	if (o->klass == NULL || strcmp(o->klass, "throw") == 0)
		return o->value;
	if (strcmp(o->klass, "error") == 0)
		reason = reason_with_stacktrace(a, reason, mfa);
	return term_tuple2(a, term_atom(a, "badrpc"), term_tuple2(a, term_atom(a, "EXIT"), reason));
}

/* Build the exit reason that carries an erpc result: {Res, return, Value}, {Res, error, Reason,
 * Stack} or {Res, exit | throw, Reason}. */
static const struct term *erpc_exit_reason(struct arena *a, const struct service_outcome *o,
                                           const struct term *res, const struct term *mfa)
{
	if (o->klass == NULL)
		return term_tuple3(a, res, term_atom(a, "return"), o->value);
	if (strcmp(o->klass, "error") == 0)
		return service_tuple4(a, res, term_atom(a, "error"), o->value,
		                      term_cons(a, mfa, term_nil(a)));
	return term_tuple3(a, res, term_atom(a, o->klass), o->value);
}

/* Build the exit reason of a process that was spawned directly rather than through erpc. */
static const struct term *exit_reason(struct arena *a, const struct service_outcome *o,
                                      const struct term *mfa)
{
	if (o->klass == NULL)
		return term_atom(a, "normal");
	if (strcmp(o->klass, "exit") == 0)
		return o->value;
	if (strcmp(o->klass, "error") == 0)
		return reason_with_stacktrace(a, o->value, mfa);
	return reason_with_stacktrace(a, term_tuple2(a, term_atom(a, "nocatch"), o->value), mfa);
}

static void add_exit_signals(const struct services *s, struct arena *a,
                             const struct service_call *c, const struct term *saved,
                             const struct service_outcome *o, struct service_result *r)
{
	const struct term *mfa = term_element(saved, 3);
	const struct term *pid = call_pid(s, a, c->id);
	const struct term *down[3] = {pid, term_element(saved, 0), term_element(saved, 1)};
	const struct term *reason = c->kind == RPC_ERPC
	                                ? erpc_exit_reason(a, o, term_element(saved, 2), mfa)
	                                : exit_reason(a, o, mfa);

	if (c->options & SPAWN_OPT_MONITOR)
		service_reply_down(s, a, r, down, reason);
	if (c->options & SPAWN_OPT_LINK)
		service_reply_exit(s, a, r, pid, down[1], reason);
}

static void add_call_replies(const struct services *s, struct arena *a,
                             const struct service_call *c, const struct term *saved,
                             const struct service_outcome *o, struct service_result *r)
{
	const struct term *from = term_element(saved, 0);
	const struct term *mfa = term_element(saved, 3);

	switch (c->kind) {
	case RPC_GEN_CALL:
		service_reply_gen(s, a, r, from, term_element(saved, 1), rex_result(a, o, mfa));
		break;
	case RPC_LEGACY:
		service_reply_send(a, r, from,
		                   term_tuple2(a, term_atom(a, "rex"), rex_result(a, o, mfa)));
		break;
	case RPC_ERPC:
	case RPC_SPAWN:
		add_exit_signals(s, a, c, saved, o, r);
		break;
	case RPC_CAST:
		break;
	}
}

enum status services_complete_call(struct services *s, struct arena *a, uint64_t call_id,
                                   const struct service_outcome *outcome,
                                   struct service_result *ret)
{
	struct service_call **at = service_call_find(s, call_id);
	struct service_result r;
	const struct term *saved;
	size_t used;
	enum status st;

	if (*at == NULL)
		return ST_NOT_FOUND;
	memset(&r, 0, sizeof r);
	st = term_decode(a, (*at)->terms.base, (*at)->terms.len, &used, &saved);
	if (st != ST_OK)
		return st;
	add_call_replies(s, a, *at, saved, outcome, &r);
	if (a->failed || service_result_check(&r) != ST_OK)
		return ST_NOMEM;
	service_call_remove(s, at);
	*ret = r;
	return ST_OK;
}
