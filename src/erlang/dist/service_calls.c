/* Tracking and completion of the pending RPCs from one peer. See services.h. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/arena.h"
#include "erlang/dist/service_internal.h"

void service_call_free(struct service_call *c)
{
	buf_close(&c->terms);
	free(c);
}

static const struct term *call_pid(const struct services *s, struct arena *a, uint64_t id)
{
	return dist_make_pid(a, &s->self, DIST_PID_CALL_BASE + id);
}

struct service_call **service_call_find(struct services *s, uint64_t id)
{
	struct service_call **at = &s->calls;

	while (*at != NULL && (*at)->id != id)
		at = &(*at)->next;
	return at;
}

void service_call_remove(struct services *s, struct service_call **at)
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
	struct service_call *c = calloc(1, sizeof *c);
	enum status st;

	if (c == NULL)
		return ST_NOMEM;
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

enum status service_call_begin(struct services *s, struct arena *a,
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
	ret->group_leader = service_is_type(req->group_leader, TERM_PID) ? req->group_leader : NULL;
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
