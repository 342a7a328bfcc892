#include "upstream/output.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/principal.h"
#include "base/printable.h"
#include "os/subprocess.h"
#include "upstream/crash_summary.h"
#include "upstream/internal.h"
#include "upstream/output_log.h"
#include "upstream/secrets.h"

enum {
	KEPT_LINE_MAX = 2048,     /* bytes */
	REDACTED_LINE_MAX = 8192, /* longer, so that truncation does not split a secret */
	SUMMARY_MAX = 400,        /* bytes */
	CRASH_LINES_MAX = 256,    /* searched for the cause of a crash */
	CRASH_AGE_MS = 10000,     /* older lines are not the cause of a crash after startup */
	EXCERPT_LINES_MAX = 20,   /* logged after a crash */
	EXCERPT_REPEAT_MS = 300000,
};

static int64_t unix_ms(void)
{
	struct timespec now;

	(void)clock_gettime(CLOCK_REALTIME, &now);
	return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* --- Lines ----------------------------------------------------------------------------------- */

bool upstream_may_log_output(struct upstream *up)
{
	const int64_t now_ms = upstream_set_now_ms(up->set);
	const uint32_t limit = up->set->options.log_lines_max;

	if (now_ms - up->log_window_ms >= UPSTREAM_LOG_WINDOW_MS) {
		up->log_window_ms = now_ms;
		up->log_lines = 0;
	}
	if (up->log_lines++ == limit && limit > 0)
		upstream_log(up, UPSTREAM_LOG_INFO,
		             "log rate limit reached (upstream_log_lines_max); suppressing further "
		             "upstream output. `erlmcp-admin logs` still shows stderr");
	return up->log_lines <= limit;
}

/* Remove color codes (ECMA-48, 8.3.117) in place. */
static void strip_colors(char *text)
{
	const char *from = text;

	while (*from != '\0') {
		const size_t n =
		    from[0] == '\033' && from[1] == '[' ? 2 + strspn(from + 2, "0123456789;") : 0;

		if (n > 0 && from[n] == 'm')
			from += n + 1;
		else
			*text++ = *from++;
	}
	*text = '\0';
}

static void clean_line(const struct upstream *up, const char *line, size_t len,
                       char ret[REDACTED_LINE_MAX])
{
	const bool truncated = len >= REDACTED_LINE_MAX;

	len = truncated ? REDACTED_LINE_MAX - 1 : len;
	while (len > 0 && line[len - 1] == '\r')
		len--;
	memcpy(ret, line, len);
	ret[len] = '\0';
	for (char *at = ret; (at += strlen(at)) < ret + len;)
		*at = ' ';
	strip_colors(ret);
	secrets_redact(up, ret, REDACTED_LINE_MAX);
	/* A truncated line may end in part of a secret. Its end is dropped whatever it contains,
	 * because a crash report shows the line to a client that may have chosen its text. */
	len = strlen(ret);
	if (truncated)
		ret[len > KEPT_LINE_MAX ? len - KEPT_LINE_MAX : 0] = '\0';
	ret[KEPT_LINE_MAX - 1] = '\0';
	for (char *at = ret; (at = strchr(at, '\t')) != NULL;)
		*at = ' ';
}

void instance_output_line(void *instance, const char *line, size_t len)
{
	struct instance *inst = instance;
	struct upstream *up = inst->upstream;
	const bool is_remainder = inst->stderr_split;
	char text[REDACTED_LINE_MAX];

	/* The remainder of a line that was split may begin in the middle of a secret. */
	inst->stderr_split = len == SUBPROCESS_LINE_MAX;
	if (is_remainder)
		return;
	clean_line(up, line, len, text);
	if (text[strspn(text, " ")] == '\0')
		return;
	(void)snprintf(up->last_stderr, sizeof up->last_stderr, "%.255s", text);
	process_log_add(inst->output, OUTPUT_STDERR, unix_ms(), text);
	if (upstream_may_log_output(up))
		upstream_log(up, UPSTREAM_LOG_INFO, "stderr of process %d: %.255s", (int)inst->pid,
		             text);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

void instance_output_identify(struct instance *inst)
{
	const char *principal = inst->principal == NULL ? "" : inst->principal;
	const uint8_t *id = inst->owner.id;
	char session[16] = "";

	/* A session ID is a credential, so only its beginning is shown. */
	if (inst->assigned && !inst->owner.is_principal)
		(void)snprintf(session, sizeof session, "%02x%02x%02x%02x", id[0], id[1], id[2],
		               id[3]);
	process_log_set_client(
	    inst->output,
	    principal_is_user(principal, strlen(principal)) ? strchr(principal, ':') + 1 : "",
	    session);
}

static void open_output(struct instance *inst, pid_t pid)
{
	const struct upstream *up = inst->upstream;

	inst->pid = pid;
	inst->stderr_split = false;
	inst->output = output_log_add_process(up->set->output, up->name, pid);
	instance_output_identify(inst);
}

void instance_output_start(struct instance *inst, pid_t pid)
{
	open_output(inst, pid);
	process_log_add(inst->output, OUTPUT_START, unix_ms(), "started");
}

void instance_output_stop(struct instance *inst)
{
	process_log_add(inst->output, OUTPUT_STOP, unix_ms(), "stopped by the node");
	inst->output = NULL;
}

/* Log the end of a crashed process's stderr or, if its stack trace is long, the beginning of that.
 * A crash loop logs it only once in a while. */
static void log_excerpt(struct instance *inst, const char *const *lines, size_t n, size_t cause)
{
	struct upstream *up = inst->upstream;
	const int64_t now_ms = upstream_set_now_ms(up->set);
	const uint32_t hash = principal_name_hash(lines[cause]);
	size_t first = n > EXCERPT_LINES_MAX ? n - EXCERPT_LINES_MAX : 0;

	if (up->excerpt_ms != 0 &&
	    now_ms - up->excerpt_ms <
	        (hash == up->excerpt_hash ? EXCERPT_REPEAT_MS : UPSTREAM_LOG_WINDOW_MS))
		return;
	up->excerpt_ms = now_ms;
	up->excerpt_hash = hash;
	first = cause < first ? cause : first;
	for (size_t i = first; i < n && i < first + EXCERPT_LINES_MAX; i++)
		upstream_log(up, UPSTREAM_LOG_WARNING, "  | %.255s", lines[i]);
}

static void append_printable(char *text, size_t cap, const char *separator, const char *more)
{
	const size_t len = strlen(text);
	struct buf b;

	buf_init(&b, SIZE_MAX);
	printable_text(&b, more);
	if (b.len > 0 && buf_text(&b) != NULL)
		(void)snprintf(text + len, cap - len, "%s%s", separator, buf_text(&b));
	buf_close(&b);
}

void instance_output_fail(struct instance *inst, char *reason)
{
	struct upstream *up = inst->upstream;
	const int64_t now_ms = unix_ms();
	const char *lines[CRASH_LINES_MAX];
	const size_t n =
	    process_log_tail(inst->output, instance_is_ready(inst) ? now_ms - CRASH_AGE_MS : 0,
	                     lines, CRASH_LINES_MAX);
	char report[UPSTREAM_REASON_MAX];
	char summary[SUMMARY_MAX];
	const size_t cause = crash_summarize(lines, n, summary, sizeof summary);

	secrets_redact(up, reason, UPSTREAM_REASON_MAX);
	(void)snprintf(report, sizeof report, "%s", reason);
	append_printable(report, sizeof report, ": ", summary);
	if (!instance_is_ready(inst) && !inst->assigned && up->user_templates != NULL)
		append_printable(report, sizeof report, " ",
		                 "(while listing its tools without a user's credentials; set them "
		                 "in \"discovery\")");
	upstream_log(up, UPSTREAM_LOG_WARNING, "%s", report);
	(void)snprintf(up->last_error, sizeof up->last_error, "%.255s", report);
	if (n > 1)
		log_excerpt(inst, lines, n, cause);
	if (inst->output == NULL)
		open_output(inst, 0);
	process_log_add(inst->output, OUTPUT_EXIT, now_ms, report);
	inst->output = NULL;
	/* Once a shared process has served calls, its stderr may hold another client's data. */
	if (!instance_is_ready(inst) || !up->shared || up->set->options.local)
		(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s", report);
}

void upstream_set_find_output(const struct upstream_set *set, const json_t *filter,
                              const char *node, struct buf *b)
{
	output_log_find(set->output, filter, node, b);
}
