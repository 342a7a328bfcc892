/* erlmcp_handle and erlmcp_task: what clients without sessions keep here.
 *
 * A principal in the options is the client on whose behalf the caller speaks; without one it is
 * the server itself, who may see everything. */
#include <string.h>

#include "api/api_state.h"
#include "api/host.h"
#include "store/limits.h"
#include "store/objects.h"

/* Id and options of a command about one object. */
static bool take_object(struct api_call *call, unsigned options_at, const struct term **ret_options)
{
	return state_take_id(call, 0) && state_take_options(call, options_at, ret_options) &&
	       state_take_head(call, *ret_options);
}

/* The principal of a read's options, kept in the place of the options. */
static bool take_reader(struct api_call *call)
{
	struct bytes_view principal = {NULL, 0};
	const struct term *options;

	if (!state_take_id(call, 0) || !state_take_options(call, 1, &options) ||
	    !state_take_text(call, options, "principal", &principal))
		return false;
	call->args[1] = principal.at == NULL ? NULL : state_bytes_term(&call->arena, &principal);
	return true;
}

static bool may_read(const struct api_call *call, const struct bytes_view *principal)
{
	struct term_bytes reader;

	if (call->args[1] == NULL || principal->len == 0)
		return true;
	reader = term_binary_bytes(call->args[1]);
	return reader.len == principal->len && memcmp(reader.base, principal->at, reader.len) == 0;
}

/* --- Handles --------------------------------------------------------------------------- */

void api_handle_mint(struct api_host *host, struct api_call *call)
{
	struct bytes_view principal = {NULL, 0};
	const struct term *options;
	struct bytes_view value;
	uint64_t ttl_ms = 0;

	if (!state_take_options(call, 1, &options) || !state_take_create_id(call, options) ||
	    !state_take_number(call, options, "ttl_ms", &ttl_ms) ||
	    !state_take_text(call, options, "principal", &principal) ||
	    !state_value(call, call->args[0], RESULT_HANDLE_LIMIT, &value))
		return;
	state_new_id(call);
	state_handle_create(host->state, state_begin(call, state_wrote_id), ttl_ms, principal,
	                    value);
}

void api_handle_put(struct api_host *host, struct api_call *call)
{
	const struct term *options;
	struct bytes_view value;
	uint64_t expected = 0;

	if (take_object(call, 2, &options) &&
	    state_take_number(call, options, "expected", &expected) &&
	    state_value(call, call->args[1], RESULT_HANDLE_LIMIT, &value))
		state_handle_put(host->state, state_begin(call, state_wrote_revision), expected,
		                 value);
}

void api_handle_drop(struct api_host *host, struct api_call *call)
{
	const struct term *options;

	if (take_object(call, 1, &options))
		state_handle_delete(host->state, state_begin(call, NULL));
}

static const struct term *query_handle(struct api_call *call, const struct store *store)
{
	const struct session_id id = call->write.id;
	struct arena *a = &call->arena;
	struct state_map m = {.arena = a};
	struct handle_view v;

	if (store_handle(store, &id, &v) != ST_OK)
		return state_error(a, "not_found");
	if (!may_read(call, &v.principal))
		return state_error(a, "foreign");
	core_used(call->host->core, &id);
	state_field(&m, "id", state_id_term(a, &v.id));
	state_field(&m, "created_ms", term_int(a, v.created_ms));
	state_field(&m, "active_ms", term_int(a, store_wall_ms(store, v.active_ms)));
	state_field(&m, "ttl_ms", term_int(a, v.ttl_ms));
	state_field(&m, "revision", state_number_term(a, v.revision));
	state_field(&m, "principal", state_bytes_term(a, &v.principal));
	state_field(&m, "value", state_value_term(a, &v.value));
	return state_ok(a, state_map(&m));
}

void api_handle_get(struct api_host *host, struct api_call *call)
{
	(void)host;
	if (take_reader(call))
		state_query(call, query_handle);
}

/* --- Tasks ----------------------------------------------------------------------------- */

static const struct term *wrote_task(struct api_call *call, const struct store_answer *answer)
{
	struct arena *a = &call->arena;

	return term_tuple3(a, term_atom(a, "ok"), state_id_term(a, &answer->id),
	                   state_number_term(a, answer->epoch));
}

/* orphan => fail | claim */
static bool take_orphan(struct api_call *call, const struct term *options, enum task_orphan *ret)
{
	struct bytes_view text = {NULL, 0};

	if (!state_take_text(call, options, "orphan", &text))
		return false;
	*ret = text.len == 5 && memcmp(text.at, "claim", 5) == 0 ? TASK_ORPHAN_CLAIM
	                                                         : TASK_ORPHAN_FAIL;
	if (text.at == NULL || *ret == TASK_ORPHAN_CLAIM ||
	    (text.len == 4 && memcmp(text.at, "fail", 4) == 0))
		return true;
	api_badarg(call);
	return false;
}

void api_task_create(struct api_host *host, struct api_call *call)
{
	struct state_task task = {.ttl_ms = 0};
	const struct term *options;

	if (!state_take_options(call, 2, &options) || !state_take_create_id(call, options) ||
	    !take_orphan(call, options, &task.orphan) ||
	    !state_take_number(call, options, "ttl_ms", &task.ttl_ms) ||
	    !state_take_text(call, options, "principal", &task.principal) ||
	    !state_text(call, call->args[0], &task.name) ||
	    !state_value(call, call->args[1], RESULT_TASK_LIMIT, &task.arguments))
		return;
	state_new_id(call);
	state_task_create(host->state, state_begin(call, wrote_task), &task);
}

/* A state by its name. */
static bool take_state(struct api_call *call, const struct term *t, enum task_state *ret)
{
	unsigned state;

	for (state = TASK_WORKING; state <= TASK_CANCELLED; state++) {
		if (t != NULL && term_is_atom(t, task_state_text((enum task_state)state))) {
			*ret = (enum task_state)state;
			return true;
		}
	}
	api_badarg(call);
	return false;
}

void api_task_update(struct api_host *host, struct api_call *call)
{
	struct state_step step = {.epoch = 0};
	const struct term *changes;

	if (take_object(call, 2, &changes) && state_number(call, call->args[1], &step.epoch) &&
	    take_state(call, term_map_get(changes, term_atom(&call->arena, "state")),
	               &step.state) &&
	    state_take_value(call, changes, "message", RESULT_TASK_LIMIT, &step.message) &&
	    state_take_value(call, changes, "result", RESULT_TASK_LIMIT, &step.result))
		state_task_update(host->state, state_begin(call, NULL), &step);
}

void api_task_cancel(struct api_host *host, struct api_call *call)
{
	const struct term *options;

	if (take_object(call, 1, &options))
		state_task_cancel(host->state, state_begin(call, NULL));
}

void api_task_claim(struct api_host *host, struct api_call *call)
{
	const struct term *options;
	uint64_t epoch;

	if (take_object(call, 2, &options) && state_number(call, call->args[1], &epoch))
		state_task_claim(host->state, state_begin(call, state_wrote_epoch), epoch);
}

void api_task_delete(struct api_host *host, struct api_call *call)
{
	const struct term *options;

	if (take_object(call, 1, &options))
		state_task_delete(host->state, state_begin(call, NULL));
}

static const struct term *task_term(struct arena *a, const struct store *store,
                                    const struct task_view *v)
{
	struct state_map m = {.arena = a};

	state_field(&m, "id", state_id_term(a, &v->id));
	state_field(&m, "name", state_bytes_term(a, &v->name));
	state_field(&m, "state", term_atom(a, task_state_text(v->state)));
	state_field(&m, "created_ms", term_int(a, v->created_ms));
	state_field(&m, "active_ms", term_int(a, store_wall_ms(store, v->active_ms)));
	state_field(&m, "ttl_ms", term_int(a, v->ttl_ms));
	state_field(&m, "revision", state_number_term(a, v->revision));
	state_field(&m, "epoch", state_number_term(a, v->epoch));
	state_field(&m, "owned", term_bool(a, v->owner != 0));
	state_field(&m, "orphan", term_atom(a, v->orphan == TASK_ORPHAN_CLAIM ? "claim" : "fail"));
	state_field(&m, "principal", state_bytes_term(a, &v->principal));
	state_field(&m, "arguments", state_value_term(a, &v->arguments));
	state_field(&m, "message", state_value_term(a, &v->message));
	state_field(&m, "result", state_value_term(a, &v->result));
	return state_map(&m);
}

static const struct term *query_task(struct api_call *call, const struct store *store)
{
	const struct session_id id = call->write.id;
	struct arena *a = &call->arena;
	struct task_view v;

	if (store_task(store, &id, &v) != ST_OK)
		return state_error(a, "not_found");
	if (!may_read(call, &v.principal))
		return state_error(a, "foreign");
	return state_ok(a, task_term(a, store, &v));
}

void api_task_get(struct api_host *host, struct api_call *call)
{
	(void)host;
	if (take_reader(call))
		state_query(call, query_task);
}
