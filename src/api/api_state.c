#include "api/api_state.h"

#include <assert.h>
#include <string.h>

#include "api/host.h"
#include "store/limits.h"

/* --- Errors ---------------------------------------------------------------------------------- */

void state_refuse(struct api_call *call, const char *name, const char *text)
{
	struct arena *a = &call->arena;

	api_error(call, term_tuple2(a, term_atom(a, name), term_binary(a, text, strlen(text))));
}

void state_refuse_status(struct api_call *call, enum status st)
{
	struct cluster_status *status;
	struct raft_view raft;

	if (st != ST_FENCED && st != ST_NO_LEADER) {
		state_refuse(call, st == ST_UNKNOWN ? "unknown" : "refused", status_text(st));
		return;
	}
	status = arena_alloc(&call->arena, sizeof *status);
	if (status == NULL) {
		api_raise(call, NULL);
		return;
	}
	core_status(call->host->core, status, &raft);
	state_refuse(call, st == ST_FENCED ? "fenced" : "no_leader", status->why);
}

/* Store results that are reported as {error, Name}. */
static const char *const result_names[RESULT_COUNT] = {
    [RESULT_NOT_FOUND] = "not_found", [RESULT_EXISTS] = "exists",       [RESULT_NO_KEY] = "no_key",
    [RESULT_PRINCIPAL] = "foreign",   [RESULT_NO_STREAM] = "no_stream", [RESULT_REUSED] = "reused",
    [RESULT_TOO_OLD] = "too_old",
};

/* Return the category of a store result that is reported as {error, {Category, Text}}. */
static const char *kind_of(enum store_result result)
{
	switch (store_result_status(result)) {
	case ST_LIMIT:
		return "limit";
	case ST_UNSUPPORTED:
		return "unsupported";
	case ST_UNKNOWN:
		return "unknown";
	default:
		return "invalid";
	}
}

static void refuse_answer(struct api_call *call, const struct store_answer *answer)
{
	struct arena *a = &call->arena;

	if (answer->result == RESULT_CONFLICT)
		api_error(call, term_tuple2(a, term_atom(a, "conflict"),
		                            state_number_term(a, answer->detail)));
	else if (answer->result == RESULT_STALE_EPOCH)
		api_error(call, term_tuple2(a, term_atom(a, "stale_epoch"),
		                            state_number_term(a, answer->epoch)));
	else if (result_names[answer->result] != NULL)
		api_error(call, term_atom(a, result_names[answer->result]));
	else
		state_refuse(call, kind_of(answer->result), store_result_text(answer->result));
}

/* --- Arguments ------------------------------------------------------------------------- */

static bool bad(struct api_call *call)
{
	api_badarg(call);
	return false;
}

bool state_take_id(struct api_call *call, unsigned i)
{
	char text[64];
	size_t len;

	if (term_text(call->args[i], text, sizeof text, &len) != ST_OK ||
	    session_id_parse(text, len, &call->write.id) != ST_OK)
		return bad(call);
	return true;
}

void state_new_id(struct api_call *call)
{
	const struct api_host *host = call->host;
	const uint64_t random[2] = {host->ops->random(host->arg), host->ops->random(host->arg)};

	static_assert(sizeof random == sizeof call->write.id, "128 random bits");
	memcpy(&call->write.id, random, sizeof random);
}

bool state_take_options(struct api_call *call, unsigned i, const struct term **ret)
{
	*ret = NULL;
	if (i >= call->entry->arity)
		return true;
	if (term_type(call->args[i]) != TERM_MAP)
		return bad(call);
	*ret = call->args[i];
	return true;
}

static const struct term *option(struct api_call *call, const struct term *options,
                                 const char *name)
{
	return options == NULL ? NULL : term_map_get(options, term_atom(&call->arena, name));
}

bool state_number(struct api_call *call, const struct term *t, uint64_t *ret)
{
	if (term_type(t) != TERM_INT || term_int_value(t) < 0)
		return bad(call);
	*ret = (uint64_t)term_int_value(t);
	return true;
}

bool state_text(struct api_call *call, const struct term *t, struct bytes_view *ret)
{
	char *text = arena_alloc(&call->arena, SESSION_CAPABILITIES_MAX + 2);
	size_t len;

	if (text == NULL || term_text(t, text, SESSION_CAPABILITIES_MAX + 2, &len) != ST_OK)
		return bad(call);
	*ret = (struct bytes_view){(const uint8_t *)text, len};
	return true;
}

bool state_value(struct api_call *call, const struct term *t, enum store_result limit,
                 struct bytes_view *ret)
{
	uint8_t *copy = NULL;
	struct buf b;

	/* One byte more than the largest limit is enough to trigger the specific limit error. */
	buf_init(&b, VALUE_BYTES_MAX + 1);
	if (term_encode(t, &b) == ST_OK)
		copy = arena_alloc(&call->arena, b.len);
	if (copy != NULL) {
		memcpy(copy, b.base, b.len);
		*ret = (struct bytes_view){copy, b.len};
	}
	buf_close(&b);
	if (copy == NULL) {
		metrics_too_large(call->host->metrics, limit);
		state_refuse(call, "limit", store_result_text(limit));
	}
	return copy != NULL;
}

bool state_take_number(struct api_call *call, const struct term *options, const char *name,
                       uint64_t *ret)
{
	const struct term *t = option(call, options, name);

	return t == NULL || state_number(call, t, ret);
}

bool state_take_text(struct api_call *call, const struct term *options, const char *name,
                     struct bytes_view *ret)
{
	const struct term *t = option(call, options, name);

	return t == NULL || state_text(call, t, ret);
}

bool state_take_value(struct api_call *call, const struct term *options, const char *name,
                      enum store_result limit, struct bytes_view *ret)
{
	const struct term *t = option(call, options, name);

	return t == NULL || state_value(call, t, limit, ret);
}

bool state_take_create_id(struct api_call *call, const struct term *options)
{
	struct command_head *head = &call->write.head;
	struct session_id *id = arena_alloc(&call->arena, sizeof *id);
	const struct term *given = option(call, options, "request_id");
	char text[2 * SESSION_ID_TEXT];
	char digits[SESSION_ID_TEXT];
	size_t len;
	size_t n = 0;
	size_t i;

	if (option(call, options, "sequence") != NULL) {
		state_refuse(
		    call, "invalid",
		    "a create has no sequence: nothing is there yet that could remember it; "
		    "give a request_id");
		return false;
	}
	if (given == NULL)
		return true;
	if (term_text(given, text, sizeof text, &len) != ST_OK)
		len = 0;
	for (i = 0; i < len && n < SESSION_ID_TEXT; i++) {
		if (text[i] != '-')
			digits[n++] = text[i];
	}
	if (id == NULL || i < len || session_id_parse(digits, n, id) != ST_OK) {
		state_refuse(
		    call, "invalid",
		    "request_id of a create must be 128 random bits, made anew for each "
		    "session: 32 hexadecimal digits or a UUID (uuidgen, openssl rand -hex 16)");
		return false;
	}
	head->request_id = id->bytes;
	head->request_id_len = sizeof id->bytes;
	return true;
}

/* Parse the option that identifies a retry: sequence, request_id or neither. */
static bool take_retry(struct api_call *call, const struct term *options, struct command_head *head)
{
	struct bytes_view request_id = {NULL, 0};

	if (!state_take_text(call, options, "request_id", &request_id) ||
	    !state_take_number(call, options, "sequence", &head->sequence))
		return false;
	head->request_id = request_id.at;
	head->request_id_len = request_id.len;
	if (option(call, options, "sequence") == NULL && request_id.at == NULL)
		return true;
	if (head->sequence != 0 && request_id.at != NULL)
		state_refuse(call, "invalid", "give a sequence or a request_id, not both");
	else if (head->sequence == 0 && request_id.at == NULL)
		state_refuse(call, "invalid", "a sequence counts from 1");
	else if (request_id.at != NULL && (request_id.len == 0 || request_id.len > REQUEST_ID_MAX))
		state_refuse(call, "invalid", "a request_id has 1 to 64 bytes");
	else
		return true;
	return false;
}

bool state_take_head(struct api_call *call, const struct term *options)
{
	struct command_head *head = &call->write.head;
	struct bytes_view principal = {NULL, 0};

	if (!take_retry(call, options, head) ||
	    !state_take_text(call, options, "principal", &principal) ||
	    !state_take_number(call, options, "epoch", &head->epoch))
		return false;
	head->principal = principal.at;
	head->principal_len = principal.len;
	if (principal.at != NULL)
		head->guards |= GUARD_PRINCIPAL;
	if (option(call, options, "epoch") != NULL)
		head->guards |= GUARD_EPOCH;
	return true;
}

/* --- Writes ---------------------------------------------------------------------------- */

void state_finish(struct state_call *write, enum status st, const struct store_answer *answer)
{
	struct api_call *call = CONTAINER_OF(write, struct api_call, write);

	if (st == ST_INVALID)
		state_refuse(call, "invalid", write->why);
	else if (st != ST_OK)
		state_refuse_status(call, st);
	else if (answer->result != RESULT_OK)
		refuse_answer(call, answer);
	else if (call->wrote != NULL)
		api_reply(call, call->wrote(call, answer));
	else
		api_reply(call, term_atom(&call->arena, "ok"));
}

struct state_call *state_begin(struct api_call *call, api_wrote wrote)
{
	call->wrote = wrote;
	call->write.done = state_finish;
	return &call->write;
}

const struct term *state_wrote_revision(struct api_call *call, const struct store_answer *answer)
{
	return state_ok(&call->arena, state_number_term(&call->arena, answer->revision));
}

const struct term *state_wrote_epoch(struct api_call *call, const struct store_answer *answer)
{
	return state_ok(&call->arena, state_number_term(&call->arena, answer->epoch));
}

const struct term *state_wrote_detail(struct api_call *call, const struct store_answer *answer)
{
	return state_ok(&call->arena, state_number_term(&call->arena, answer->detail));
}

const struct term *state_wrote_id(struct api_call *call, const struct store_answer *answer)
{
	return state_ok(&call->arena, state_id_term(&call->arena, &answer->id));
}

/* --- Reads ----------------------------------------------------------------------------- */

static void look(struct state_look *read, const struct store *store)
{
	struct api_call *call = CONTAINER_OF(read, struct api_call, read);

	call->found = call->query(call, store);
}

static void looked(struct state_look *read, enum status st)
{
	struct api_call *call = CONTAINER_OF(read, struct api_call, read);

	if (st == ST_OK)
		api_reply(call, call->found);
	else
		state_refuse_status(call, st);
}

void state_query(struct api_call *call, api_query query)
{
	call->query = query;
	call->read = (struct state_look){.look = look, .done = looked};
	state_read(call->host->state, &call->read);
}

/* --- Terms ----------------------------------------------------------------------------- */

const struct term *state_ok(struct arena *a, const struct term *value)
{
	return term_tuple2(a, term_atom(a, "ok"), value);
}

const struct term *state_error(struct arena *a, const char *name)
{
	return term_tuple2(a, term_atom(a, "error"), term_atom(a, name));
}

const struct term *state_number_term(struct arena *a, uint64_t v)
{
	return term_int(a, v > INT64_MAX ? INT64_MAX : (int64_t)v);
}

const struct term *state_id_term(struct arena *a, const struct session_id *id)
{
	char text[SESSION_ID_TEXT];

	session_id_text(id, text);
	return term_binary(a, text, strlen(text));
}

const struct term *state_bytes_term(struct arena *a, const struct bytes_view *bytes)
{
	return term_binary(a, bytes->len == 0 ? (const uint8_t *)"" : bytes->at, bytes->len);
}

const struct term *state_value_term(struct arena *a, const struct bytes_view *bytes)
{
	const struct term *t;
	size_t used;

	if (bytes->len == 0)
		return term_atom(a, "undefined");
	if (term_decode(a, bytes->at, bytes->len, &used, &t) == ST_OK && used == bytes->len)
		return t;
	return state_bytes_term(a, bytes);
}

void state_field(struct state_map *m, const char *name, const struct term *value)
{
	assert(m->n < STATE_FIELDS);
	m->keys[m->n] = term_atom(m->arena, name);
	m->values[m->n++] = value;
}

const struct term *state_map(const struct state_map *m)
{
	return term_map(m->arena, m->keys, m->values, m->n);
}
