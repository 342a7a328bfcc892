#include "erlang/eval/eval.h"

#include <assert.h>
#include <stdlib.h>

#include "erlang/eval/limits.h"
#include "erlang/eval/machine.h"
#include "erlang/eval/parser.h"
#include "lib/base/alloc.h"

const struct eval_limits eval_limits_default = {
    .steps = EVAL_DEFAULT_STEPS,
    .memory = EVAL_DEFAULT_MEMORY,
    .depth = EVAL_DEFAULT_DEPTH,
    .calls = EVAL_DEFAULT_CALLS,
};

struct eval {
	struct arena program;            /* holds the syntax tree */
	const struct ast *body;          /* NULL if parsing failed */
	struct syntax_error parse_error; /* set if parsing failed */
	enum status parse_status;
	struct eval_host host;
	struct eval_limits limits;
	struct host_calls calls; /* host call results, cached between runs */
	struct arena values;     /* terms created by the last run */
	struct buf output;       /* output of the last run */
};

struct eval *eval_new(const char *text, size_t len, const struct eval_host *host,
                      const struct eval_limits *limits)
{
	struct eval *e = xcalloc(1, sizeof *e);

	e->limits = limits != NULL ? *limits : eval_limits_default;
	if (host != NULL)
		e->host = *host;
	e->calls.items = xcalloc(e->limits.calls + (size_t)1, sizeof *e->calls.items);
	arena_init(&e->program, EVAL_AST_MAX);
	arena_init(&e->calls.arena, EVAL_HOST_RESULTS_MAX);
	buf_init(&e->output, EVAL_OUTPUT_MAX);
	e->parse_status = parse_program(&e->program, text, len, &e->body, &e->parse_error);
	return e;
}

void eval_free(struct eval *e)
{
	if (e == NULL)
		return;
	arena_close(&e->values);
	arena_close(&e->calls.arena);
	arena_close(&e->program);
	buf_close(&e->output);
	free(e->calls.items);
	free(e);
}

static void fill_result(struct machine *m, const struct term *value, struct eval_result *ret)
{
	switch (m->signal) {
	case SIGNAL_NONE:
		ret->outcome = EVAL_VALUE;
		ret->value = value;
		break;
	case SIGNAL_RAISE:
		ret->outcome = EVAL_EXCEPTION;
		ret->klass = m->klass;
		ret->reason = m->reason;
		ret->message = m->detail;
		ret->unsupported = m->detail != NULL && term_is_atom(m->reason, "undef");
		ret->line = m->line;
		ret->column = m->column;
		break;
	case SIGNAL_LIMIT:
		ret->outcome = EVAL_EXCEPTION;
		ret->klass = "error";
		ret->unsupported = m->unsupported;
		ret->message = m->detail;
		break;
	case SIGNAL_WAIT:
		ret->outcome = EVAL_PENDING;
		break;
	}
}

/* Create the system_limit atom. The run's arena may be exhausted, so it is reset first. */
static const struct term *make_limit_reason(struct eval *e)
{
	arena_close(&e->values);
	arena_init(&e->values, 4096);
	return term_atom(&e->values, "system_limit");
}

void eval_run(struct eval *e, struct eval_result *ret)
{
	struct machine m = {
	    .limits = &e->limits,
	    .host = &e->host,
	    .calls = &e->calls,
	    .arena = &e->values,
	    .output = &e->output,
	};
	const struct binding *env = NULL;
	const char *text;

	*ret = (struct eval_result){.outcome = EVAL_SYNTAX_ERROR};
	if (e->parse_status != ST_OK) {
		ret->line = e->parse_error.line;
		ret->column = e->parse_error.column;
		ret->message = e->parse_error.message;
		ret->unsupported = e->parse_error.unsupported;
		ret->output = "";
		return;
	}
	arena_close(&e->values);
	arena_init(&e->values, e->limits.memory);
	buf_reset(&e->output);
	fill_result(&m, machine_eval_body(&m, e->body, &env, false), ret);
	if (m.signal == SIGNAL_LIMIT)
		ret->reason = make_limit_reason(e);
	text = buf_text(&e->output);
	ret->output = text == NULL ? "" : text;
	ret->output_len = text == NULL ? 0 : e->output.len;
}

enum status eval_complete_call(struct eval *e, uint32_t call, bool ok, const struct term *value)
{
	const struct term *copy;

	assert(call < e->calls.n && e->calls.items[call].state == HOST_CALL_PENDING);
	copy = term_copy(&e->calls.arena, value);
	if (copy == NULL)
		return ST_LIMIT;
	e->calls.items[call].value = copy;
	e->calls.items[call].state = ok ? HOST_CALL_RETURNED : HOST_CALL_RAISED;
	return ST_OK;
}
