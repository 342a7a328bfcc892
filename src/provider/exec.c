/* Executes calls by running a configured command and converting its output to an MCP result. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/jsonrpc.h"
#include "os/subprocess.h"
#include "provider/exec_internal.h"
#include "provider/result.h"

enum {
	OUTPUT_MAX = 12 << 20, /* bytes; the JSON encoding must fit in a 16 MiB journal */
	LAST_WORDS = 256,      /* bytes of stderr included in the error when a command fails */
};

/* A call that a subprocess is executing. */
struct run {
	const struct program *program;
	struct call *call;
	struct child *child;
	bool waits;            /* waiting for the client's input responses */
	bool one;              /* the command sent one unnamed input request */
	char last[LAST_WORDS]; /* most recent plain-text line */
};

static void on_ended(void *arg, const struct child_end *end)
{
	static const char *const because[] = {
	    [CHILD_EXITED] = "it ended with exit code",
	    [CHILD_SIGNALLED] = "it was ended by signal",
	    [CHILD_LATE] = "it took longer than it may: seconds",
	    [CHILD_TALKATIVE] = "it said more than it may: bytes",
	};
	struct run *r = arg;
	struct call *c = r->call;
	char failed[2 * LAST_WORDS];
	long long figure = end->code;

	if (end->why == CHILD_LATE)
		figure = r->program->time_ms / 1000;
	else if (end->why == CHILD_TALKATIVE)
		figure = OUTPUT_MAX;
	(void)snprintf(failed, sizeof failed, "%s: %s %lld%s%s", r->program->argv[0],
	               because[end->why], figure, r->last[0] == '\0' ? "" : ": ", r->last);
	free(r);
	/* Discard output that exceeded the limit, since a truncated result is useless. */
	output_tell(c,
	            end->why == CHILD_TALKATIVE ? (struct bytes_view){NULL, 0}
	                                        : (struct bytes_view){end->output, end->len},
	            end->why == CHILD_EXITED && end->code == 0 ? NULL : failed);
}

static const char only[] = "answer"; /* key for an unnamed input request */

/* Write the client's input responses to the command's stdin as one line of JSON. An unnamed request
 * gets its response unwrapped; a missing response is written as null. */
static void on_answered(struct call *c, json_t *answers)
{
	struct run *r = c->work;
	const json_t *said = r->one ? json_object_get(answers, only) : answers;
	struct buf line;

	r->waits = false;
	buf_init(&line, SIZE_MAX);
	if (said == NULL)
		buf_printf(&line, "null");
	else
		rpc_put_value(&line, said);
	buf_u8(&line, '\n');
	if (buf_status(&line) == ST_OK)
		child_say(r->child, line.base, line.len);
	buf_close(&line);
}

static void ask(struct run *r, json_t *said)
{
	json_t *questions = json_object_get(said, "ask");
	json_t *params = json_object_get(said, "params");

	if (!r->program->asks || r->waits)
		return;
	r->waits = true;
	r->one = json_is_string(questions);
	if (r->one)
		questions = json_pack("{s:{s:O, s:o}}", only, "method", questions, "params",
		                      params == NULL ? json_object() : json_incref(params));
	else
		questions = json_incref(questions);
	call_ask(r->call, questions, on_answered);
}

static void take(struct run *r, json_t *said)
{
	const char *level = json_string_value(json_object_get(said, "level"));
	const char *changed = json_string_value(json_object_get(said, "changed"));
	json_t *progress = json_object_get(said, "progress");
	json_t *total = json_object_get(said, "total");

	if (json_is_number(progress))
		call_progress(r->call, json_number_value(progress),
		              json_is_number(total) ? json_number_value(total) : -1,
		              json_string_value(json_object_get(said, "message")));
	else if (changed != NULL)
		call_changed(r->call, changed, json_string_value(json_object_get(said, "uri")));
	else if (json_object_get(said, "ask") != NULL)
		ask(r, said);
	else if (json_object_get(said, "later") != NULL)
		call_later(r->call);
	else
		call_log(r->call, level == NULL ? "info" : level,
		         json_incref(json_object_get(said, "log")));
}

static void on_line(void *arg, const char *line, size_t len)
{
	json_t *said = output_line(line, len);
	struct run *r = arg;

	if (said != NULL) {
		take(r, said);
		json_decref(said);
		return;
	}
	(void)snprintf(r->last, sizeof r->last, "%.*s", (int)(len < LAST_WORDS ? len : LAST_WORDS),
	               line);
	said = json_stringn(line, len);
	if (said != NULL && len > 0)
		call_log(r->call, "info", said);
	else
		json_decref(said);
}

/* Append text, replacing each {{name}} with that argument. Returns false if any of them is
 * missing. */
static bool put_text(struct buf *b, const char *text, json_t *arguments)
{
	const char *open;
	const char *close;
	bool whole = true;

	while ((open = strstr(text, "{{")) != NULL && (close = strstr(open, "}}")) != NULL) {
		json_t *value = json_object_getn(arguments, open + 2, (size_t)(close - open) - 2);

		buf_bytes(b, text, (size_t)(open - text));
		if (json_is_string(value))
			buf_bytes(b, json_string_value(value), json_string_length(value));
		else if (value != NULL)
			rpc_put_value(b, value);
		whole &= value != NULL;
		text = close + 2;
	}
	buf_bytes(b, text, strlen(text));
	return whole;
}

/* Expand the command's argv templates into ret, storing the strings in b. An element that refers to
 * a missing argument is omitted. Returns ST_INVALID if an argument contains a NUL byte, which would
 * truncate it. */
static enum status put_words(struct buf *b, const struct program *of, json_t *arguments,
                             char *ret[WORDS_MAX + 1])
{
	size_t at[WORDS_MAX + 1];
	enum status st;
	size_t n = 0;

	for (size_t i = 0; of->argv[i] != NULL; i++) {
		at[n] = b->len;
		if (put_text(b, of->argv[i], arguments)) {
			buf_u8(b, 0);
			n++;
		} else {
			b->len = at[n];
		}
	}
	at[n] = b->len;
	st = buf_status(b);
	for (size_t i = 0; st == ST_OK && i < n; i++) {
		ret[i] = (char *)b->base + at[i];
		if (at[i] + strlen(ret[i]) + 1 != at[i + 1])
			st = ST_INVALID;
	}
	ret[n] = NULL;
	return st;
}

static enum status run(struct run *r, struct uv_loop_s *loop, json_t *arguments,
                       char why[CHILD_WHY_MAX])
{
	const struct program *of = r->program;
	const struct child_ops ops = {.arg = r, .line = on_line, .ended = on_ended};
	char *words[WORDS_MAX + 1];
	const struct child_config config = {.argv = words,
	                                    .env = of->env,
	                                    .dir = of->dir,
	                                    .memory = of->memory,
	                                    .time_ms = of->time_ms,
	                                    .output_max = OUTPUT_MAX,
	                                    .talks = of->asks};
	struct buf input;
	struct buf text;
	enum status st;

	buf_init(&text, SIZE_MAX);
	buf_init(&input, SIZE_MAX);
	st = put_words(&text, of, arguments, words);
	if (arguments == NULL)
		buf_printf(&input, "{}");
	else
		rpc_put_value(&input, arguments);
	buf_u8(&input, '\n');
	if (st == ST_OK)
		st = buf_status(&input);
	if (st == ST_OK)
		st = child_start(loop, &config, &ops, (struct bytes_view){input.base, input.len},
		                 &r->child, why);
	buf_close(&text);
	buf_close(&input);
	return st;
}

static void start(const struct programs *p, const struct program *of, struct call *c)
{
	const bool resource = c->offer->kind == OFFER_RESOURCE || c->offer->kind == OFFER_TEMPLATE;
	struct run *r = calloc(1, sizeof *r);
	enum status st = ST_NOMEM;
	char cause[CHILD_WHY_MAX] = "out of memory";
	char failed[256];

	if (r != NULL) {
		*r = (struct run){.program = of, .call = c};
		c->work = r;
		st = run(r, p->loop, resource ? c->params : json_object_get(c->params, "arguments"),
		         cause);
	}
	if (st == ST_OK)
		return;
	free(r);
	(void)snprintf(failed, sizeof failed, "%s: %s", of->argv[0],
	               st == ST_INVALID ? "an argument must not have a NUL" : cause);
	output_tell(c, (struct bytes_view){NULL, 0}, failed);
}

void program_begin(struct provider *provider, struct call *c)
{
	struct programs *p = (struct programs *)provider;
	const struct program *of = c->offer->work;
	struct buf text;

	if (of->text == NULL) {
		start(p, of, c);
		return;
	}
	buf_init(&text, OUTPUT_MAX);
	(void)put_text(&text, of->text, json_object_get(c->params, "arguments"));
	output_tell(c, (struct bytes_view){text.base, text.len}, NULL);
	buf_close(&text);
}

void program_cancel(struct provider *provider, struct call *c)
{
	struct run *r = c->work;

	(void)provider;
	child_drop(r->child);
	free(r);
}
