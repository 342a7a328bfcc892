#include "node/api/api.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "node/api/host.h"

/* Copy a term into another arena by encoding and decoding it. Returns NULL on failure. */
static const struct term *copy_term(struct arena *a, const struct term *t)
{
	const struct term *copy = NULL;
	AUTO_BUF b = buf_with_limit(API_MEMORY_MAX);
	size_t used;

	if (term_encode(t, &b) != ST_OK || term_decode(a, b.base, b.len, &used, &copy) != ST_OK)
		copy = NULL;
	return copy;
}

static bool copy_args(struct api_call *call, const struct term *const args[])
{
	unsigned i;

	for (i = 0; i < call->entry->arity; i++) {
		call->args[i] = copy_term(&call->arena, args[i]);
		if (call->args[i] == NULL)
			return false;
	}
	return true;
}

/* --- Metrics --------------------------------------------------------------------------------- */

static enum metric_operation session_operation(const char *function)
{
	static const struct {
		const char *function;
		enum metric_operation operation;
	} known[] = {
	    {"create", OPERATION_CREATE}, {"get", OPERATION_GET},
	    {"put", OPERATION_PUT},       {"delete", OPERATION_DELETE},
	    {"append", OPERATION_STREAM}, {"replay", OPERATION_REPLAY},
	    {"trim", OPERATION_STREAM},   {"close", OPERATION_STREAM},
	};

	for (size_t i = 0; i < ARRAY_LEN(known); i++) {
		if (strcmp(known[i].function, function) == 0)
			return known[i].operation;
	}
	return OPERATION_SESSION;
}

static enum metric_operation operation_of(const struct api_entry *entry)
{
	if (strcmp(entry->module, "erlmcp_session") == 0)
		return session_operation(entry->function);
	return OPERATION_OTHER;
}

static void record_call_metrics(const struct api_call *call, enum metric_outcome outcome,
                                bool rejected)
{
	struct metrics *m = call->host->metrics;

	if (rejected && call->entry->is_intervention)
		metrics_discard_intervention(m, call->start_us);
	metrics_record_operation(m, operation_of(call->entry), outcome,
	                         call->host->ops->now_us(call->host->arg) - call->start_us);
}

/* --- Call dispatch --------------------------------------------------------------------------- */

void api_call(struct api_host *host, const struct api_entry *entry, const struct term *const args[],
              const struct api_caller *caller, api_done_cb done, void *arg)
{
	struct api_call *call = xcalloc(1, sizeof *call);

	assert(entry->arity <= API_ARGS_MAX);
	call->entry = entry;
	call->host = host;
	if (caller != NULL)
		call->caller = *caller;
	call->done = done;
	call->arg = arg;
	call->start_us = host->ops->now_us(host->arg);
	if (entry->is_intervention)
		metrics_record_intervention(host->metrics, call->start_us);
	arena_init(&call->arena, API_MEMORY_MAX);
	if (copy_args(call, args))
		entry->handler(host, call);
	else
		api_badarg(call); /* some terms, such as funs, cannot be encoded */
}

/* Return true if value has the form {error, _}. */
static bool is_error(const struct term *value)
{
	return value != NULL && term_type(value) == TERM_TUPLE && term_tuple_size(value) == 2 &&
	       term_is_atom(term_element(value, 0), "error");
}

/* Maps error reasons to metric outcomes. Unlisted reasons count as OUTCOME_FAILED. */
static const struct {
	const char *reason;
	enum metric_outcome outcome;
} reason_outcomes[] = {
    {"not_found", OUTCOME_NOT_FOUND}, {"no_key", OUTCOME_NOT_FOUND},
    {"no_stream", OUTCOME_NOT_FOUND}, {"fenced", OUTCOME_FENCED},
    {"no_leader", OUTCOME_FENCED},    {"unknown", OUTCOME_UNKNOWN},
    {"timeout", OUTCOME_UNCONFIRMED}, {"busy", OUTCOME_BUSY},
    {"invalid", OUTCOME_INVALID},     {"unsupported", OUTCOME_INVALID},
    {"badarg", OUTCOME_INVALID},
};

enum metric_outcome api_outcome(bool ok, const struct term *value)
{
	const struct term *reason = value;

	if (ok && value != NULL && !is_error(value))
		return OUTCOME_OK;
	if (ok && value != NULL)
		reason = term_element(value, 1);
	/* Unwrap {Reason, Text}. */
	if (reason != NULL && term_type(reason) == TERM_TUPLE && term_tuple_size(reason) == 2)
		reason = term_element(reason, 0);
	for (size_t i = 0; reason != NULL && i < ARRAY_LEN(reason_outcomes); i++) {
		if (term_is_atom(reason, reason_outcomes[i].reason))
			return reason_outcomes[i].outcome;
	}
	return OUTCOME_FAILED;
}

static void finish_call(struct api_call *call, bool ok, const struct term *value)
{
	record_call_metrics(call, api_outcome(ok, value), !ok || is_error(value));
	if (call->entry->is_audited || call->entry->is_intervention)
		call->host->ops->record_change(call->host->arg, call, ok, value);
	call->done(call->arg, ok && value != NULL, value);
	arena_close(&call->arena);
	free(call);
}

void api_reply(struct api_call *call, const struct term *value)
{
	finish_call(call, true, value);
}

void api_raise(struct api_call *call, const struct term *reason)
{
	finish_call(call, false, reason);
}

void api_badarg(struct api_call *call)
{
	api_raise(call, term_atom(&call->arena, "badarg"));
}

void api_error(struct api_call *call, const struct term *reason)
{
	struct arena *a = &call->arena;

	api_reply(call, term_tuple2(a, term_atom(a, "error"), reason));
}

json_t *api_parse_filter(struct api_call *call)
{
	enum { FILTER_BYTES_MAX = 8192 };
	struct term_bytes text = {.len = 0};
	json_t *filter = NULL;

	if (term_type(call->args[0]) == TERM_BINARY)
		text = term_binary_bytes(call->args[0]);
	if (text.len > 0 && text.len <= FILTER_BYTES_MAX)
		filter = json_loadb((const char *)text.base, text.len, 0, NULL);
	if (json_is_object(filter))
		return filter;
	json_decref(filter);
	api_badarg(call);
	return NULL;
}

void api_reply_with_matches(struct api_call *call,
                            void (*find)(void *arg, const json_t *filter, struct buf *b))
{
	json_auto_t *filter = api_parse_filter(call);
	AUTO_BUF b = buf_with_limit(API_MEMORY_MAX);

	if (filter == NULL)
		return;
	find(call->host->arg, filter, &b);
	api_reply(call, term_tuple2(&call->arena, term_atom(&call->arena, "ok"),
	                            term_binary(&call->arena, b.base, b.len)));
}

/* --- Results as text ------------------------------------------------------------------------- */

static bool is_pair(const struct term *t)
{
	return term_type(t) == TERM_TUPLE && term_tuple_size(t) == 2;
}

/* Return true if the error means that this node cannot process commands now, rather than that the
 * command is invalid. */
static bool is_unavailable_error(const struct term *reason)
{
	return term_is_atom(reason, "fenced") || term_is_atom(reason, "no_leader");
}

bool api_describe_result(bool ok, const struct term *value, struct buf *b)
{
	const struct term *detail = ok && is_pair(value) ? term_element(value, 1) : NULL;
	const bool succeeded = detail != NULL && term_is_atom(term_element(value, 0), "ok");
	const char *hint = "";
	char text[CHANGE_TEXT_MAX];
	size_t len;

	if (detail != NULL && !succeeded && is_pair(detail)) {
		if (is_unavailable_error(term_element(detail, 0)))
			hint = "; nothing was changed: retry on a node that is serving";
		detail = term_element(detail, 1);
	}
	if (detail != NULL && term_type(detail) == TERM_BINARY)
		buf_bytes(b, term_binary_bytes(detail).base, term_binary_bytes(detail).len);
	else if (detail != NULL && term_text(detail, text, sizeof text, &len) == ST_OK)
		buf_bytes(b, text, len);
	else
		buf_printf(b, "the command could not be executed");
	buf_printf(b, "%s\n", hint);
	return succeeded;
}
