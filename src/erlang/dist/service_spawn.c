/* Processes that this node spawns on a peer. Each runs one function, as in erpc:call/4, and is
 * linked to this node so that it exits when the connection closes.
 *
 * 1. This node sends a SPAWN_REQUEST for erpc:execute_call(Ref, Module, Function, Args).
 * 2. The peer sends a SPAWN_REPLY with the pid, then any messages from the process.
 * 3. The peer sends MONITOR_P_EXIT with {Ref, return, Value}, {Ref, error, Reason, Stack}, {Ref,
 *    exit | throw, Reason}, or the reason the process was terminated.
 *
 * To cancel the call, this node sends EXIT2 with reason kill. */
#include <assert.h>

#include "base/arena.h"
#include "erlang/dist/service_internal.h"

/* Build the local pid that receives messages and signals from remote process id. */
static const struct term *parent_pid(const struct services *s, struct arena *a, uint64_t id)
{
	return dist_make_pid(a, &s->self, DIST_PID_SPAWN_BASE + id);
}

static const struct term *append_arg(struct arena *a, const struct term *args,
                                     const struct term *last)
{
	const int64_t n = term_length(args);
	const struct term **items = arena_alloc(a, ((size_t)n + 1) * sizeof(const struct term *));

	assert(n >= 0);
	if (items == NULL)
		return NULL;
	for (int64_t i = 0; i < n; i++, args = term_tail(args))
		items[i] = term_head(args);
	items[n] = last;
	return term_list(a, items, (size_t)n + 1);
}

struct dist_message services_build_spawn(const struct services *s, struct arena *a, uint64_t id,
                                         const struct service_function *f)
{
	const struct term *ref = dist_make_ref(a, &s->self, id);
	const struct term *parent = parent_pid(s, a, id);
	const struct term *options[] = {term_atom(a, "link"), term_atom(a, "monitor")};
	const struct term *mfa =
	    term_tuple3(a, term_atom(a, "erpc"), term_atom(a, "execute_call"), term_int(a, 4));
	const struct term *args[] = {ref, term_atom(a, f->module), term_atom(a, f->function),
	                             f->pass_reply_pid ? append_arg(a, f->args, parent) : f->args};
	const struct term *control[] = {term_int(a, CONTROL_SPAWN_REQUEST),
	                                ref,
	                                parent,
	                                f->group_leader,
	                                mfa,
	                                term_list(a, options, 2)};
	struct dist_message m = {term_tuple(a, control, 6), term_list(a, args, 4)};

	if (m.payload == NULL)
		m.control = NULL;
	return m;
}

struct dist_message services_build_kill(const struct services *s, struct arena *a, uint64_t id,
                                        const struct term *pid)
{
	const struct term *kill = term_atom(a, "kill");
	const struct term *parent = parent_pid(s, a, id);

	if (s->payload_exit)
		return (struct dist_message){
		    term_tuple3(a, term_int(a, CONTROL_PAYLOAD_EXIT2), parent, pid), kill};
	return (struct dist_message){
	    service_tuple4(a, term_int(a, CONTROL_EXIT2), parent, pid, kill), NULL};
}

/* Convert the exit reason of erpc:execute_call/4 into a return value or an exception. */
static struct service_outcome parse_erpc_outcome(const struct term *ref, const struct term *reason)
{
	static const char *const classes[] = {"error", "exit", "throw"};
	const struct term *kind;

	if (service_is_type(reason, TERM_TUPLE) && term_tuple_size(reason) >= 3 &&
	    term_compare(term_element(reason, 0), ref, true) == 0) {
		kind = term_element(reason, 1);
		if (term_is_atom(kind, "return"))
			return (struct service_outcome){NULL, term_element(reason, 2)};
		for (size_t i = 0; i < sizeof classes / sizeof classes[0]; i++) {
			if (term_is_atom(kind, classes[i]))
				return (struct service_outcome){classes[i],
				                                term_element(reason, 2)};
		}
	}
	return (struct service_outcome){"exit", reason};
}

/* Handle {SPAWN_REPLY, ReqId, To, Flags, Result}, where Result is a pid or an error atom. */
static bool on_spawn_reply(const struct services *s, const struct term *control,
                           struct service_result *ret)
{
	ret->result = term_element(control, 4);
	ret->event = SERVICE_SPAWNED;
	if (term_type(ret->result) != TERM_PID) {
		ret->event = SERVICE_EXITED;
		ret->outcome = (struct service_outcome){"exit", ret->result};
	}
	return dist_ref_number(term_element(control, 1), &s->self, &ret->id);
}

/* Handle {MONITOR_P_EXIT, FromProc, ToPid, Ref, Reason}, or the variant with Reason as the
 * payload. */
static bool on_down(const struct services *s, const struct term *control, const struct term *reason,
                    struct service_result *ret)
{
	const struct term *ref = term_element(control, 3);

	if (reason == NULL || !dist_ref_number(ref, &s->self, &ret->id))
		return false;
	ret->event = SERVICE_EXITED;
	ret->outcome = parse_erpc_outcome(ref, reason);
	return true;
}

/* Handle {SEND, Unused, ToPid} or {SEND_SENDER, FromPid, ToPid} from a spawned process. */
static bool on_process_message(const struct services *s, const struct dist_message *in,
                               struct service_result *ret)
{
	if (in->payload == NULL ||
	    !dist_pid_number(term_element(in->control, 2), &s->self, &ret->id) ||
	    ret->id < DIST_PID_SPAWN_BASE)
		return false;
	ret->id -= DIST_PID_SPAWN_BASE;
	ret->event = SERVICE_MESSAGE;
	ret->result = in->payload;
	return true;
}

bool service_spawn_receive(const struct services *s, const struct dist_message *in, int op,
                           size_t size, struct service_result *ret)
{
	struct service_result r = {.event = SERVICE_NONE};
	bool handled = false;

	if (op == CONTROL_SPAWN_REPLY && size == 5)
		handled = on_spawn_reply(s, in->control, &r);
	else if (op == CONTROL_MONITOR_P_EXIT && size == 5)
		handled = on_down(s, in->control, term_element(in->control, 4), &r);
	else if (op == CONTROL_PAYLOAD_MONITOR_P_EXIT && size == 4)
		handled = on_down(s, in->control, in->payload, &r);
	else if ((op == CONTROL_SEND || op == CONTROL_SEND_SENDER) && size == 3)
		handled = on_process_message(s, in, &r);
	if (handled)
		*ret = r;
	return handled;
}
