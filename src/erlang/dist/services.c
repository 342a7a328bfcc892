/* Dispatch of control messages from Erlang nodes. See services.h. */
#include "erlang/dist/services.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/arena.h"
#include "erlang/dist/service_internal.h"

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
	req->group_leader = term_element(t, 4);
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
		return number == DIST_PID_SELF || number >= DIST_PID_SPAWN_BASE ||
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
	req.group_leader = term_element(in->control, 3);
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
	if (service_spawn_receive(s, in, op, size, r))
		return ST_OK;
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
