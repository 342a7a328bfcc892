#include "node/diagnostics.h"

#include <gnu/libc-version.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>

#include "config/settings.h"
#include "config/weak_cookie.h"
#include "lib/os/clock.h"
#include "lib/os/crash_report.h"
#include "lib/os/hang_watch.h"
#include "lib/os/modules.h"
#include "lib/os/public_log.h"
#include "lib/os/regular_file.h"
#include "node/feature/quarantine/feature.h"
#include "node/metrics/node_metrics.h"
#include "node/node_internal.h"
#include "node/status/status_json.h"

enum { ALARM_DURATION_MS = 24 * 3600 * 1000 };

void diagnostics_allow_phrases(const struct node_config *config)
{
	public_allow(config->node_name);
	for (size_t i = 0; i < config->n_expected; i++)
		public_allow(config->expected[i]);
	for (int alarm = 0; alarm < ALARM_COUNT; alarm++)
		public_allow(alarm_title((enum alarm)alarm));
}

void diagnostics_install(const struct node_config *config, struct log *log)
{
	const struct crash_report_config reports = {
	    .dir = config->data_dir,
	    .log_path = log_file_path(log),
	    .json_node = config->log_format == LOG_FORMAT_JSON ? config->node_name : NULL};

	diagnostics_allow_phrases(config);
	crash_report_install(&reports);
	if (!hang_watch_start(crash_report_hang))
		log_line(log, LOG_WARNING,
		         "Cannot start the thread that reports hangs: check `ulimit -u`");
}

/* Read a report file into b, which must be empty. Returns its text, or NULL. */
static const char *read_report(const char *data_dir, const char *kind, int number, struct buf *b)
{
	char path[PATH_MAX];
	const char *cause;

	(void)snprintf(path, sizeof path, CRASH_REPORT_PATH, data_dir, kind, number);
	return regular_file_read(path, b, &cause) == ST_OK ? buf_text(b) : NULL;
}

static int64_t number_after(const char *report, const char *label, int64_t fallback)
{
	const char *line = strstr(report, "\ntime ");
	const char *at = line == NULL ? NULL : strstr(line, label);

	return at == NULL ? fallback : strtoll(at + strlen(label), NULL, 10);
}

void diagnostics_announce_crash(struct node *n)
{
	AUTO_BUF b = buf_with_limit(CRASH_REPORT_BYTES_MAX);
	const char *report = read_report(n->config->data_dir, "crash", 0, &b);
	char cause[200] = "the report is incomplete";
	char time[32] = "an unknown time";
	char detail[ALARM_TEXT_MAX];
	AUTO_BUF suspect = buf_with_limit(ALARM_TEXT_MAX);

	if (report == NULL)
		return;
	crash_report_rotate("crash");
	(void)sscanf(report, "erlmcp crashed: %199[^\n] time %31s", cause, time);
	recorder_begin(n->recorder, "crash", number_after(report, "boot_us", node_now_us(NULL)),
	               number_after(report, "wall_ms", node_wall_ms(NULL)));
	recorder_add_string(n->recorder, "why", cause);
	recorder_end(n->recorder);
	quarantine_describe_crash(quarantine_of_node(), number_after(report, "wall_ms", 0),
	                          &suspect);
	(void)snprintf(
	    detail, sizeof detail,
	    "%.100s at %s (%.120s). %.500sRun `erlmcp-admin bug-report FILE` and report the crash",
	    n->config->node_name, time, cause,
	    buf_text(&suspect) == NULL ? "" : buf_text(&suspect));
	node_set_alarm(n, ALARM_CRASHED, detail);
}

void diagnostics_announce_weak_cookie(struct node *n)
{
	char detail[ALARM_TEXT_MAX];
	struct weak_cookie weak;

	if (!weak_cookie_find(n->config, &weak) || !weak.is_exposed)
		return;
	(void)snprintf(detail, sizeof detail, "%s; %s", weak.problem, weak.remedy);
	node_set_alarm(n, ALARM_WEAK_COOKIE, detail);
}

static void update_quarantine(struct node *n)
{
	const int64_t boot_ms = clock_ms(CLOCK_BOOTTIME);
	struct quarantine *quarantine = quarantine_of_node();
	AUTO_BUF sources = buf_with_limit(SIZE_MAX);
	char detail[ALARM_TEXT_MAX];

	quarantine_expire(quarantine, boot_ms);
	quarantine_describe(quarantine, boot_ms, &sources);
	if (sources.len == 0 || buf_text(&sources) == NULL) {
		node_set_alarm(n, ALARM_QUARANTINE, NULL);
		return;
	}
	(void)snprintf(detail, sizeof detail,
	               "after two crashes, this node refuses %.330s. To end that early, run "
	               "`erlmcp-admin lift-quarantine NAME`",
	               buf_text(&sources));
	node_set_alarm(n, ALARM_QUARANTINE, detail);
}

void diagnostics_update_alarms(struct node *n)
{
	update_quarantine(n);
	if (quarantine_of_node()->upstreams_disabled)
		node_set_alarm(n, ALARM_UPSTREAMS_DISABLED,
		               "this node serves no upstreams. Correct them with `erlmcp-admin "
		               "apply`, and restart it without upstreams_disabled");
	if ((node_now_us(NULL) - n->started_us) / 1000 > ALARM_DURATION_MS)
		node_set_alarm(n, ALARM_CRASHED, NULL);
}

void diagnostics_read_reports(const char *data_dir, const char *kind, struct buf *b)
{
	for (int number = 0; number <= CRASH_REPORTS_KEPT; number++) {
		AUTO_BUF file = buf_with_limit(CRASH_REPORT_BYTES_MAX);
		const char *report = read_report(data_dir, kind, number, &file);

		if (report != NULL)
			buf_printf(b, "%s\n", report);
	}
}

static void print_versions(struct buf *b)
{
	struct utsname host = {0};

	(void)uname(&host);
	buf_printf(b, "version %s build ID %s\nLinux %s %s\nglibc %s\n", ERLMCP_VERSION,
	           modules_build_id(), host.release, host.machine, gnu_get_libc_version());
}

static void print_public_log(struct buf *b)
{
	for (size_t i = 0; i < PUBLIC_LOG_LINES; i++) {
		if (public_log_line(i)[0] != '\0')
			buf_printf(b, "%s\n", public_log_line(i));
	}
}

bool diagnostics_read_part(void *arg, const char *part, struct buf *b)
{
	struct node *n = arg;
	const bool is_report = strcmp(part, "crash") == 0 || strcmp(part, "hang") == 0;

	if (strcmp(part, "version") == 0)
		print_versions(b);
	else if (strcmp(part, "settings") == 0)
		config_print_public(n->config, b);
	else if (strcmp(part, "log") == 0)
		print_public_log(b);
	else if (strcmp(part, "status") == 0)
		node_status_json(n, b);
	else if (strcmp(part, "metrics") == 0)
		node_metrics_render(n, FORMAT_PROMETHEUS, NULL, b);
	else if (is_report && !n->data_watch.disk_stalled)
		diagnostics_read_reports(n->config->data_dir, part, b);
	else
		return false;
	return buf_status(b) == ST_OK;
}
