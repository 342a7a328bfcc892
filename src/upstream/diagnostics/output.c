#include "upstream/diagnostics/output.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/base/alloc.h"
#include "lib/base/principal.h"
#include "lib/base/printable.h"
#include "lib/base/text.h"
#include "lib/os/clock.h"
#include "lib/os/subprocess.h"
#include "telemetry/metrics/upstream_stats.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/diagnostics/crash_summary.h"
#include "upstream/diagnostics/output_log.h"
#include "upstream/sandbox/sandbox.h"

enum {
	KEPT_LINE_MAX = 2048,     /* bytes */
	REDACTED_LINE_MAX = 8192, /* longer, so that truncation does not split a secret */
	SUMMARY_MAX = 400,        /* bytes */
	CRASH_LINES_MAX = 256,    /* searched for the cause of a crash */
	CRASH_AGE_MS = 10000,     /* older lines are not the cause of a crash after startup */
	EXCERPT_LINES_MAX = 20,   /* logged after a crash */
	EXCERPT_REPEAT_MS = 300000,
};

struct output_history {
	char last_error[256];
	char last_stderr[256];
	char last_denial[256];
	char start_report[UPSTREAM_REASON_MAX]; /* of the latest failure to start or install */
	int64_t excerpt_ms;    /* when the stderr of a crash was last logged, or 0 */
	uint32_t excerpt_hash; /* identifies the cause of that crash */
};

struct output_history *output_history_new(void)
{
	return xcalloc(1, sizeof(struct output_history));
}

void output_history_report(const struct output_history *history, struct upstream_stats *stats)
{
	(void)snprintf(stats->last_error, sizeof stats->last_error, "%s", history->last_error);
	(void)snprintf(stats->last_stderr, sizeof stats->last_stderr, "%s", history->last_stderr);
	(void)snprintf(stats->last_denial, sizeof stats->last_denial, "%s", history->last_denial);
}

const char *output_history_explain(const struct output_history *history, const char *reason)
{
	return reason[0] != '\0' && text_starts_with(history->start_report, reason)
	           ? history->start_report
	           : reason;
}

/* --- Lines ----------------------------------------------------------------------------------- */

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

/* The cause of a failure is shown to the instance's client, so it must not depend on the secrets of
 * other users. */
static struct secret_set secrets_of(const struct upstream *up, struct instance_owner owner)
{
	return (struct secret_set){.configured = up->config->secrets, .personal = owner.secrets};
}

static void clean_line(struct secret_set secrets, const char *line, size_t len,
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
	secrets_redact(secrets, ret, REDACTED_LINE_MAX);
	/* A truncated line may end in part of a secret, so its end is dropped. */
	len = strlen(ret);
	if (truncated)
		ret[len > KEPT_LINE_MAX ? len - KEPT_LINE_MAX : 0] = '\0';
	ret[KEPT_LINE_MAX - 1] = '\0';
	for (char *at = ret; (at = strchr(at, '\t')) != NULL;)
		*at = ' ';
}

void process_output_line(struct process_output *output, struct upstream *up,
                         struct instance_owner owner, const char *line, size_t len)
{
	const bool is_remainder = output->stderr_split;
	char text[REDACTED_LINE_MAX];

	/* The remainder of a line that was split may begin in the middle of a secret. */
	output->stderr_split = len == SUBPROCESS_LINE_MAX;
	if (is_remainder)
		return;
	clean_line(secrets_of(up, owner), line, len, text);
	if (text[strspn(text, " ")] == '\0')
		return;
	if (!text_starts_with(text, SANDBOX_NOTICE))
		(void)snprintf(up->output->last_stderr, sizeof up->output->last_stderr, "%.255s",
		               text);
	if (up->config->sandbox != NULL && text_starts_with(text, SANDBOX_DENIAL)) {
		if (fnmatch(SANDBOX_DENIAL "@(connecting|sending|binding) *", text, FNM_EXTMATCH) ==
		    0)
			output->has_socket_denial = true;
		(void)snprintf(up->output->last_denial, sizeof up->output->last_denial, "%.255s",
		               text + strlen(SANDBOX_DENIAL));
	}
	process_log_add(output->log, OUTPUT_STDERR, clock_ms(CLOCK_REALTIME), text);
	if (upstream_may_log_output(up->config))
		upstream_log_private(up->config, UPSTREAM_LOG_INFO, NULL,
		                     "stderr of process %d: %.255s", (int)output->pid, text);
}

bool process_output_has_socket_denial(const struct process_output *output)
{
	return output->has_socket_denial;
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

void process_output_identify(struct process_output *output, struct instance_owner owner)
{
	const char *principal = owner.principal == NULL ? "" : owner.principal;
	const struct affinity_key *key = owner.key;
	const char *user = output->user;
	char session[16] = "";

	/* A session ID is a credential, so only its beginning is shown. */
	if (key != NULL && !key->is_principal)
		(void)snprintf(session, sizeof session, "%02x%02x%02x%02x", key->id[0], key->id[1],
		               key->id[2], key->id[3]);
	if (output->user[0] == '\0' && principal_is_user(principal, strlen(principal)))
		user = strchr(principal, ':') + 1;
	process_log_set_client(output->log, user, session);
}

void process_output_set_user(struct process_output *output, struct instance_owner owner,
                             const char *user)
{
	if (user == NULL || owner.principal == NULL || output->user[0] != '\0')
		return;
	(void)snprintf(output->user, sizeof output->user, "%s", user);
	process_output_identify(output, owner);
}

static void open_output(struct process_output *output, const struct upstream *up,
                        struct instance_owner owner, pid_t pid)
{
	output->pid = pid;
	output->stderr_split = false;
	output->has_socket_denial = false;
	output->log = output_log_add_process(up->set->output, up->config->name, pid);
	process_output_identify(output, owner);
}

void process_output_start(struct process_output *output, const struct upstream *up,
                          struct instance_owner owner, pid_t pid)
{
	open_output(output, up, owner, pid);
	output->ending[0] = '\0';
	process_log_add(output->log, OUTPUT_START, clock_ms(CLOCK_REALTIME), "started");
}

void process_output_note_exit(struct process_output *output, const char *ending)
{
	(void)snprintf(output->ending, sizeof output->ending, "%s", ending);
}

void process_output_stop(struct process_output *output)
{
	process_log_add(output->log, OUTPUT_STOP, clock_ms(CLOCK_REALTIME), "stopped by the node");
	output->log = NULL;
}

/* Log the end of a crashed process's stderr or, if its stack trace is long, the beginning of that.
 * A crash loop logs it only once in a while. */
static void log_excerpt(struct upstream *up, const char *const *lines, size_t n, size_t cause)
{
	const int64_t now_ms = upstream_set_now_ms(up->set);
	const uint32_t hash = principal_name_hash(lines[cause]);
	const int64_t interval_ms =
	    hash == up->output->excerpt_hash ? EXCERPT_REPEAT_MS : UPSTREAM_LOG_WINDOW_MS;
	size_t first = n > EXCERPT_LINES_MAX ? n - EXCERPT_LINES_MAX : 0;

	if (up->output->excerpt_ms != 0 && now_ms - up->output->excerpt_ms < interval_ms)
		return;
	up->output->excerpt_ms = now_ms;
	up->output->excerpt_hash = hash;
	first = cause < first ? cause : first;
	for (size_t i = first; i < n && i < first + EXCERPT_LINES_MAX; i++)
		upstream_log_private(up->config, UPSTREAM_LOG_WARNING, NULL, "  | %.255s",
		                     lines[i]);
}

static void append_printable(char *text, size_t cap, const char *separator, const char *more)
{
	const size_t len = strlen(text);
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	printable_text(&b, more);
	if (b.len > 0 && buf_text(&b) != NULL)
		(void)snprintf(text + len, cap - len, "%s%s", separator, buf_text(&b));
}

/* The report can quote the upstream, so a bug report gets only how its process ended. */
static void log_failure(const struct upstream *up, bool was_ready, const char *ending,
                        const char *report)
{
	AUTO_BUF public_text = buf_with_limit(SIZE_MAX);

	buf_printf(&public_text, "%s", was_ready ? "failed" : "failed to start");
	if (ending[0] != '\0')
		buf_printf(&public_text, ": %s", ending);
	upstream_log_private(up->config, UPSTREAM_LOG_WARNING, buf_text(&public_text), "%s",
	                     report);
}

/* Whether Node.js or Python has not found a module. */
static bool lacks_module(const char *const *lines, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (fnmatch("*@(Cannot find @(module|package) |ModuleNotFoundError)*", lines[i],
		            FNM_EXTMATCH) == 0)
			return true;
	}
	return false;
}

void process_output_fail(struct process_output *output, struct upstream *up,
                         struct instance_owner owner, bool was_ready, char *reason)
{
	const int64_t now_ms = clock_ms(CLOCK_REALTIME);
	const char *lines[CRASH_LINES_MAX];
	const size_t n = process_log_tail(output->log, was_ready ? now_ms - CRASH_AGE_MS : 0, lines,
	                                  CRASH_LINES_MAX);
	char report[UPSTREAM_REASON_MAX];
	char summary[SUMMARY_MAX];
	const size_t cause = crash_summarize(lines, n, summary, sizeof summary);

	secrets_redact(secrets_of(up, owner), reason, UPSTREAM_REASON_MAX);
	if (!was_ready && owner.package.executable != NULL && lacks_module(lines, n))
		(void)snprintf(report, sizeof report,
		               "%.512s (to install its package again, run `erlmcp-admin upstreams "
		               "update %.128s`)",
		               reason, up->config->name);
	else
		(void)snprintf(report, sizeof report, "%s", reason);
	append_printable(report, sizeof report, ": ", summary);
	if (!was_ready && owner.key == NULL && json_object_size(up->config->user_templates) > 0)
		append_printable(report, sizeof report, " ",
		                 "(while listing its tools without a user's credentials; set them "
		                 "in \"discovery\")");
	log_failure(up, was_ready, output->ending, report);
	output->ending[0] = '\0';
	(void)snprintf(up->output->last_error, sizeof up->output->last_error, "%.255s", report);
	if (n > 1)
		log_excerpt(up, lines, n, cause);
	if (output->log == NULL)
		open_output(output, up, owner, 0);
	process_log_add(output->log, OUTPUT_EXIT, now_ms, report);
	output->log = NULL;
	if (!was_ready)
		memcpy(up->output->start_report, report, sizeof report);
	/* Redaction knows only some secrets. In a local run, the caller is the operator. */
	if (up->set->options.local)
		(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s", report);
}
