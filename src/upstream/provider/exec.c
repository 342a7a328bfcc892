/* Executes calls by running a configured command and converting its output to an MCP result. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_scan.h"
#include "lib/base/json_text.h"
#include "lib/base/principal.h"
#include "lib/os/subprocess.h"
#include "mcp/jsonrpc.h"
#include "upstream/provider/exec_internal.h"
#include "upstream/provider/result.h"

enum {
	OUTPUT_MAX = 12 << 20, /* bytes; the JSON encoding must fit in a 16 MiB journal */
	STDERR_LINE_MAX = 256, /* bytes of stderr included in the error when a command fails */
};

/* A call that a subprocess is executing. */
struct exec_call {
	const struct exec_entry *entry;
	struct call *call;
	struct subprocess *child;
	bool input_pending;                /* waiting for the client's input responses */
	bool single_input;                 /* the command sent one unnamed input request */
	char last_stderr[STDERR_LINE_MAX]; /* most recent plain-text line */
};

static void on_process_exit(void *arg, const struct subprocess_result *end)
{
	static const char *const causes[] = {
	    [SUBPROCESS_EXITED] = "failed with exit code",
	    [SUBPROCESS_SIGNALED] = "terminated by signal",
	    [SUBPROCESS_TIMED_OUT] = "timed out, limit in seconds is",
	    [SUBPROCESS_OUTPUT_LIMIT] = "output too large, limit in bytes is",
	    [SUBPROCESS_INPUT_LOST] = "stopped reading its input, so it was killed by signal",
	    [SUBPROCESS_EVICTED] = (PROVIDER_EVICTED_MESSAGE ": killed by signal"),
	};
	struct exec_call *r = arg;
	struct call *c = r->call;
	char message[2 * STDERR_LINE_MAX];
	long long value = end->code;

	c->unanswered = end->reason == SUBPROCESS_TIMED_OUT && r->input_pending;
	if (end->reason == SUBPROCESS_TIMED_OUT)
		value = r->entry->timeout_ms / 1000;
	else if (end->reason == SUBPROCESS_OUTPUT_LIMIT)
		value = OUTPUT_MAX;
	else if (end->reason == SUBPROCESS_INPUT_LOST || end->reason == SUBPROCESS_EVICTED)
		value = SIGKILL;
	(void)snprintf(message, sizeof message, "%s: %s %lld%s%s", r->entry->argv[0],
	               c->unanswered ? "asked the client for input and got no answer, limit in "
	                               "seconds is"
	                             : causes[end->reason],
	               value, r->last_stderr[0] == '\0' ? "" : ": ", r->last_stderr);
	free(r);
	c->timed_out = end->reason == SUBPROCESS_TIMED_OUT;
	c->outcome_unknown = !c->entry->read_only && end->reason != SUBPROCESS_EXITED;
	/* Discard output that exceeded the limit, since a truncated result is useless. */
	provider_result_send(c,
	                     end->reason == SUBPROCESS_OUTPUT_LIMIT
	                         ? (struct bytes_view){NULL, 0}
	                         : (struct bytes_view){end->output, end->len},
	                     end->reason == SUBPROCESS_EXITED && end->code == 0 ? NULL : message);
}

static const char single_input_key[] = "answer"; /* key for an unnamed input request */

/* Write the client's input responses to the command's stdin as one line of JSON. An unnamed request
 * gets its response unwrapped; a missing response is written as null. */
static void on_input_response(struct call *c, json_t *responses)
{
	struct exec_call *r = c->provider_data;
	const json_t *msg =
	    r->single_input ? json_object_get(responses, single_input_key) : responses;
	AUTO_BUF line = buf_with_limit(SIZE_MAX);

	r->input_pending = false;
	if (msg == NULL)
		buf_printf(&line, "null");
	else
		rpc_put_value(&line, msg);
	buf_u8(&line, '\n');
	if (buf_status(&line) == ST_OK)
		subprocess_write(r->child, line.base, line.len);
}

static void request_input(struct exec_call *r, json_t *msg)
{
	json_t *requests = json_object_get(msg, "ask");
	json_t *params = json_object_get(msg, "params");

	if (!r->entry->may_request_input || r->input_pending)
		return;
	r->input_pending = true;
	r->single_input = json_is_string(requests);
	if (r->single_input)
		requests =
		    json_pack("{s:{s:O, s:o}}", single_input_key, "method", requests, "params",
		              params == NULL ? json_object() : json_incref(params));
	else
		requests = json_incref(requests);
	call_request_input(r->call, requests, on_input_response);
}

static void handle_control_message(struct exec_call *r, json_t *msg)
{
	const char *level = json_opt_str(msg, "level");
	const char *changed = json_opt_str(msg, "changed");
	double total = -1;
	double progress;

	(void)payload_number(json_object_get(msg, "total"), &total);
	if (payload_number(json_object_get(msg, "progress"), &progress))
		call_progress(r->call, progress, total, json_opt_str(msg, "message"));
	else if (changed != NULL)
		call_notify_changed(r->call, changed, json_opt_str(msg, "uri"));
	else if (json_object_get(msg, "ask") != NULL)
		request_input(r, msg);
	else if (json_object_get(msg, "later") != NULL)
		call_promote_to_task(r->call, NULL);
	else
		call_log(r->call, level == NULL ? "info" : level,
		         json_incref(json_object_get(msg, "log")));
}

static void on_stderr_line(void *arg, const char *line, size_t len)
{
	json_t *msg = provider_parse_control_line(line, len);
	struct exec_call *r = arg;

	if (msg != NULL) {
		handle_control_message(r, msg);
		json_decref(msg);
		return;
	}
	(void)snprintf(r->last_stderr, sizeof r->last_stderr, "%.*s",
	               (int)(len < STDERR_LINE_MAX ? len : STDERR_LINE_MAX), line);
	msg = json_stringn(line, len);
	if (msg != NULL && len > 0)
		call_log(r->call, "info", msg);
	else
		json_decref(msg);
}

/* Append a string as its contents, and any other value as JSON. */
static void append_argument(struct buf *b, const json_t *value)
{
	if (payload_type(value) != JSON_STRING)
		rpc_put_value(b, value);
	else if (payload_is_opaque(value))
		(void)json_string_unescape(b, payload_bytes(value));
	else
		buf_bytes(b, json_string_value(value), json_string_length(value));
}

/* Append text, replacing each {{name}} with that member of the arguments. Returns false if any of
 * them is missing. */
static bool expand_template(struct buf *b, const char *text, const json_t *members)
{
	const char *open;
	const char *close;
	bool complete = true;

	while ((open = strstr(text, "{{")) != NULL && (close = strstr(open, "}}")) != NULL) {
		const json_t *value =
		    json_object_getn(members, open + 2, (size_t)(close - open) - 2);

		buf_bytes(b, text, (size_t)(open - text));
		if (value != NULL)
			append_argument(b, value);
		complete &= value != NULL;
		text = close + 2;
	}
	buf_bytes(b, text, strlen(text));
	return complete;
}

/* Expand the command's argv templates into ret, storing the strings in b. An element that refers to
 * a missing argument is omitted. Returns ST_INVALID if an argument contains a NUL byte, which would
 * truncate it. */
static enum status build_argv(struct buf *b, const struct exec_entry *entry, json_t *arguments,
                              char *ret[EXEC_ARGS_MAX + 1])
{
	json_t *members = payload_expand(arguments, 1);
	size_t offsets[EXEC_ARGS_MAX + 1];
	enum status st;
	size_t n = 0;

	for (size_t i = 0; entry->argv[i] != NULL; i++) {
		offsets[n] = b->len;
		if (expand_template(b, entry->argv[i], members)) {
			buf_u8(b, 0);
			n++;
		} else {
			b->len = offsets[n];
		}
	}
	json_decref(members);
	offsets[n] = b->len;
	st = buf_status(b);
	for (size_t i = 0; st == ST_OK && i < n; i++) {
		ret[i] = (char *)b->base + offsets[i];
		if (offsets[i] + strlen(ret[i]) + 1 != offsets[i + 1])
			st = ST_INVALID;
	}
	ret[n] = NULL;
	return st;
}

static enum status spawn_command(struct exec_call *r, const struct exec_provider *p,
                                 json_t *arguments, char error[SUBPROCESS_ERRMSG_MAX])
{
	const struct exec_entry *entry = r->entry;
	const struct subprocess_ops ops = {
	    .arg = r, .on_stderr = on_stderr_line, .on_exit = on_process_exit};
	char *argv[EXEC_ARGS_MAX + 1];
	const struct subprocess_config config = {.argv = argv,
	                                         .env = entry->env,
	                                         .dir = entry->dir,
	                                         .memory_max = entry->memory_limit,
	                                         .timeout_ms = entry->timeout_ms,
	                                         .output_max = OUTPUT_MAX,
	                                         .buffers = p->buffers,
	                                         .interactive = entry->may_request_input};
	AUTO_BUF input = buf_with_limit(SIZE_MAX);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	enum status st = build_argv(&text, entry, arguments, argv);

	if (arguments == NULL)
		buf_printf(&input, "{}");
	else
		rpc_put_value(&input, arguments);
	buf_u8(&input, '\n');
	if (st == ST_OK)
		st = buf_status(&input);
	if (st == ST_OK)
		st = subprocess_start(p->loop, &config, &ops,
		                      (struct bytes_view){input.base, input.len}, &r->child, error);
	if (st == ST_OK)
		subprocess_set_buffer_group(r->child,
		                            principal_group(r->call->context.caller.principal));
	return st;
}

static void start_command(const struct exec_provider *p, const struct exec_entry *entry,
                          struct call *c)
{
	const bool is_resource =
	    c->entry->kind == CATALOG_RESOURCE || c->entry->kind == CATALOG_TEMPLATE;
	struct exec_call *r = xcalloc(1, sizeof *r);
	enum status st;
	char cause[SUBPROCESS_ERRMSG_MAX] = "out of memory";
	char message[256];

	*r = (struct exec_call){.entry = entry, .call = c};
	c->provider_data = r;
	st = spawn_command(r, p, is_resource ? c->params : json_object_get(c->params, "arguments"),
	                   cause);
	if (st == ST_OK)
		return;
	free(r);
	(void)snprintf(message, sizeof message, "%s: %s", entry->argv[0],
	               st == ST_INVALID ? "arguments must not contain NUL bytes" : cause);
	provider_result_send(c, (struct bytes_view){NULL, 0}, message);
}

void exec_start_call(struct provider *provider, struct call *c)
{
	struct exec_provider *p = (struct exec_provider *)provider;
	const struct exec_entry *entry = c->entry->provider_data;
	AUTO_BUF text = buf_with_limit(OUTPUT_MAX);
	json_auto_t *members = NULL;

	if (entry->text == NULL) {
		start_command(p, entry, c);
		return;
	}
	members = payload_expand(json_object_get(c->params, "arguments"), 1);
	(void)expand_template(&text, entry->text, members);
	provider_result_send(c, (struct bytes_view){text.base, text.len}, NULL);
}

void exec_cancel_call(struct provider *provider, struct call *c)
{
	struct exec_call *r = c->provider_data;

	(void)provider;
	subprocess_kill(r->child);
	free(r);
}
