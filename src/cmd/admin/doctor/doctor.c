/* Runs the checks of `erlmcp-admin doctor` and prints their findings.
 *
 * The checks run concurrently, each in its own process, so that delays from an unreachable DNS
 * server, a stalled disk or dropped packets do not add up. A check that times out or loses its
 * process is reported as a failure. */
#include "cmd/admin/doctor/doctor.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cmd/admin/doctor/internal.h"
#include "cmd/admin/explain.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/os/clock.h"
#include "lib/os/public_log.h"
#include "node/cli/fork_task.h"
#include "node/cli/format.h"
#include "node/cli/start_settings.h"
#include "node/cli/status.h"

enum {
	FINDING_MAX = 1500,
	TEXT_MAX = 16384,
	TEXT_COLUMN = 22,
	TASKS_MAX = 48,           /* DNS and peer checks for 16 members, plus the other checks */
	PING_TIMEOUT_MS = 1000,   /* for pinging the local node */
	STATUS_TIMEOUT_MS = 1500, /* for the ping and the status query together */
	TOTAL_TIMEOUT_MS = 4300,  /* for all checks, so that the command finishes within 5 s */
	SILENCE_MS = 2300,        /* from the start, so that frozen members cost less than 3 s */
	PEER_ROUND_TRIPS = 15,    /* added to both, because checking a peer takes this many */
	REORDER_WAIT_MS = 300, /* longest time a finding is held back to keep the output in order */
	STATUS_MAX_AGE_MS = 1000, /* the node's status is fetched again once it is this old */
};

/* The checks in output order. An earlier failure is often the cause of later ones. */
static const struct check {
	const char *name;
	void (*run)(struct doctor *d);
	const struct doctor_timeout_finding on_timeout;
	enum { ONCE, EACH_EXPECTED, EACH_MEMBER } scope;
} checks[] = {
    {"configuration",
     doctor_check_config,
     {"timed out checking the configuration", "try again"},
     ONCE},
    {"cookie",
     doctor_check_cookie,
     {"timed out reading the cookie file", "check the disk of the home directory"},
     ONCE},
    {"permissions", doctor_check_permissions, {DOCTOR_DISK_STALL, DOCTOR_DISK_STALL_REMEDY}, ONCE},
    {"disk", doctor_check_disk, {DOCTOR_DISK_STALL, DOCTOR_DISK_STALL_REMEDY}, ONCE},
    {"node", doctor_check_node, {DOCTOR_DISK_STALL, DOCTOR_DISK_STALL_REMEDY}, ONCE},
    {"alarms", doctor_check_alarms, {"timed out checking alarms", "try again"}, ONCE},
    {"limits", doctor_check_limits, {"timed out checking limits", "try again"}, ONCE},
    {"sandbox", doctor_check_sandbox, {"timed out checking the sandbox", "try again"}, ONCE},
    {"sign-in",
     doctor_check_sign_in,
     {"the identity provider did not respond in time", DOCTOR_SIGN_IN_REMEDY},
     ONCE},
    {"keys", doctor_check_keys, {"timed out checking API keys", "try again"}, ONCE},
    {"upstreams", doctor_check_upstreams, {"timed out checking upstreams", "try again"}, ONCE},
    {"names", doctor_check_dns, {"DNS lookup timed out", DOCTOR_DNS_REMEDY}, EACH_EXPECTED},
    {"ports",
     doctor_check_ports,
     {"timed out checking ports", "check the kernel log (dmesg)"},
     ONCE},
    {"epmd",
     doctor_check_epmd,
     {"the local EPMD is not responding", "check whether the node has stalled (it acts as EPMD if "
                                          "none is running) or port 4369 is blocked"},
     ONCE},
    {"timing", doctor_check_timing, {"timed out checking the timing", "try again"}, ONCE},
    {"peers", doctor_check_peer, {"not responding", DOCTOR_PEER_REMEDY}, EACH_MEMBER},
    {"proxy", doctor_check_proxy, {"timed out checking HAProxy", "try again"}, ONCE},
};

enum { N_CHECKS = ARRAY_LEN(checks) };

static const struct doctor_timeout_finding process_lost = {
    "not checked: the check's process died or could not start",
    "check the limits on memory, processes and open files, and the kernel log (dmesg)"};

/* Checks that would find false faults if these settings differ from the running node's. */
static const struct {
	const char *check;
	const char *settings; /* pattern for fnmatch() */
} dependencies[] = {
    {"configuration", "@(node_name|seed_nodes|quorum_size)"},
    {"cookie", "cookie"},
    {"names", "node_name"},
    {"epmd", "@(node_name|cookie|epmd_port)"},
    {"peers", "@(" CONNECTION_SETTINGS ")"},
};

/* One execution of a check in a child process. */
struct task {
	const struct check *check;
	const char *target_node;     /* name of the node being checked, or "" */
	const struct doctor *parent; /* context that the child copies */
	size_t parsed_len;           /* bytes of child output parsed so far */
	json_t *findings;            /* findings not yet printed; owned */
	int64_t found_ms;            /* arrival time of the oldest unprinted finding */
	bool finished;
};

static const char *const level_names[] = {"ok", "warning", "failure"};
static const char *const level_colors[] = {"32", "33;1", "31;1"};

/* --- Findings ------------------------------------------------------------------------ */

void doctor_report(struct doctor *d, int level, const char *remedy, const char *fmt, ...)
{
	AUTO_BUF public_text = buf_with_limit(TEXT_MAX);
	char text[FINDING_MAX];
	va_list args;

	va_start(args, fmt);
	public_vprintf(&public_text, fmt, args);
	(void)vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	(void)json_array_append_new(
	    d->findings,
	    json_pack("{s:s, s:s, s:o, s:s}", "level", level_names[level], "text",
	              d->public_only ? buf_text(&public_text) : text, "remedy",
	              remedy == NULL ? json_null() : json_string(remedy), "check", d->check));
}

static int finding_level(const json_t *finding)
{
	int level = DOCTOR_OK;

	while (strcmp(json_get_str(finding, "level"), level_names[level]) != 0 &&
	       level < DOCTOR_FAILURE)
		level++;
	return level;
}

static void print_finding(const json_t *f)
{
	const int level = finding_level(f);
	const char *label = level_names[level];
	char remedy[FINDING_MAX];
	AUTO_BUF b = {0};
	const struct formatter p = {NULL, &b, cli_use_color(stdout)};

	buf_init(&b, TEXT_MAX);
	format_colored(&p, level_colors[level], label);
	buf_printf(&b, "%*s%-*s", (int)(8 - strlen(label)), "", TEXT_COLUMN - 9,
	           json_get_str(f, "check"));
	format_wrapped(&p, json_get_str(f, "text"), TEXT_COLUMN, 1);
	if (json_get_str(f, "remedy")[0] != '\0') {
		(void)snprintf(remedy, sizeof remedy, "-> %s", json_get_str(f, "remedy"));
		format_wrapped(&p, remedy, TEXT_COLUMN, 0);
	}
	(void)fwrite(b.base, 1, b.len, stdout);
	(void)fflush(stdout);
}

/* Count the findings, print them unless --json was given, and move them to the overall list. */
static void emit_findings(struct doctor *d, json_t *findings)
{
	json_t *f;
	size_t i;

	json_array_foreach (findings, i, f) {
		const int level = finding_level(f);

		d->counts[level]++;
		d->worst_level = level > d->worst_level ? level : d->worst_level;
		if (!d->json)
			print_finding(f);
	}
	(void)json_array_extend(d->all_findings, findings);
	(void)json_array_clear(findings);
}

static int print_summary(const struct doctor *d)
{
	if (d->json) {
		json_auto_t *root = json_pack(
		    "{s:i, s:s, s:s, s:O}", "version", 1, "node", d->cli->config.values.node_name,
		    "verdict", level_names[d->worst_level], "findings", d->all_findings);

		(void)json_dumpf(root, stdout, JSON_COMPACT | JSON_ENSURE_ASCII);
		(void)printf("\n");
	} else {
		(void)printf("\n%d ok, %d warning%s, %d failure%s\n", d->counts[0], d->counts[1],
		             d->counts[1] == 1 ? "" : "s", d->counts[2],
		             d->counts[2] == 1 ? "" : "s");
	}
	return d->worst_level;
}

/* --- Child processes ------------------------------------------------------------------------- */

static void write_json_line(int fd, const json_t *j)
{
	char *text = json_dumps(j, JSON_COMPACT);

	if (text != NULL)
		(void)dprintf(fd, "%s\n", text);
	free(text);
}

static void run_task(void *arg, int fd)
{
	const struct task *t = arg;
	struct doctor d = *t->parent;
	const json_t *f;
	json_t *voter_result;
	size_t i;

	d.findings = json_array();
	d.check = t->check->name;
	d.target_node = t->target_node;
	t->check->run(&d);
	json_array_foreach (d.findings, i, f)
		write_json_line(fd, f);
	voter_result = json_pack("{s:b}", "here", d.reachable_voters);
	write_json_line(fd, voter_result);
}

/* Write the local node's status to fd. A dead node may have left its socket behind, so ping it
 * first, which fails without printing an error. */
static void write_local_status(void *arg, int fd)
{
	struct cli *c = arg;
	const struct control_request ping = {c->config.values.data_dir, "ping", NULL, 0,
	                                     PING_TIMEOUT_MS};
	struct control_result a;
	struct buf json;

	if (control_call(&ping, &a) != ST_OK || explain_fetch(c, NULL, &json) != CLI_OK)
		return;
	for (size_t at = 0; at < json.len;) {
		const ssize_t n = write(fd, json.base + at, json.len - at);

		if (n < 0 && errno != EINTR)
			return;
		at += n < 0 ? 0 : (size_t)n;
	}
}

/* Fetch the local node's status in a child process. The caller owns the result. Returns NULL if the
 * node does not respond in time. */
static json_t *fetch_local_status(struct cli *c)
{
	json_t *status = NULL;
	struct fork_task a;

	(void)fork_task_run(&a, write_local_status, c, STATUS_TIMEOUT_MS);
	if (a.out.len > 0)
		status = json_parse(buf_view(&a.out));
	fork_task_close(&a);
	return status;
}

/* --- Running all checks ---------------------------------------------------------------------- */

static void add_task(struct task *tasks, size_t *n, const struct doctor *d,
                     const struct check *check, const char *target_node)
{
	if (*n < TASKS_MAX)
		tasks[(*n)++] = (struct task){.check = check,
		                              .target_node = target_node,
		                              .parent = d,
		                              .findings = json_array()};
}

/* Add one task per peer, using the expected members if the node's member list is unavailable. */
static void add_peer_tasks(struct task *tasks, size_t *n, const struct doctor *d,
                           const struct check *check)
{
	const struct node_config *v = &d->cli->config.values;
	const json_t *members = json_object_get(d->status, "members");
	const size_t before = *n;
	const json_t *m;
	size_t i;

	json_array_foreach (members, i, m) {
		if (strcmp(json_get_str(m, "name"), v->node_name) != 0)
			add_task(tasks, n, d, check, json_get_str(m, "name"));
	}
	for (i = 0; members == NULL && i < v->n_expected; i++) {
		if (strcmp(v->expected[i], v->node_name) != 0)
			add_task(tasks, n, d, check, v->expected[i]);
	}
	if (*n == before)
		add_task(tasks, n, d, check, "");
}

/* Return a setting that makes the check meaningless, or NULL. */
static const char *find_obstacle(const struct doctor *d, const char *check)
{
	/* If peers reject the node's cookie, it helps to know whether they accept this one. */
	if (doctor_find_rejected_peer(d, "wrong_cookie") != NULL)
		return NULL;
	for (size_t i = 0; i < ARRAY_LEN(dependencies); i++) {
		if (strcmp(dependencies[i].check, check) != 0)
			continue;
		for (size_t k = 0; k < json_array_size(d->different_settings); k++) {
			const char *name =
			    json_string_value(json_array_get(d->different_settings, k));

			if (fnmatch(dependencies[i].settings, name, FNM_EXTMATCH) == 0)
				return name;
		}
	}
	return NULL;
}

static void report_skipped_checks(struct doctor *d)
{
	for (size_t i = 0; i < N_CHECKS; i++) {
		const char *setting = find_obstacle(d, checks[i].name);

		d->check = checks[i].name;
		if (setting != NULL)
			doctor_report(
			    d, DOCTOR_WARNING, "use the node's --dir, environment and options",
			    "not checked: this command's %s differs from the node's", setting);
	}
}

static size_t make_tasks(struct task *tasks, const struct doctor *d)
{
	const struct node_config *v = &d->cli->config.values;
	size_t n = 0;

	for (size_t i = 0; i < N_CHECKS; i++) {
		if (find_obstacle(d, checks[i].name) != NULL)
			continue;
		if (checks[i].scope == ONCE)
			add_task(tasks, &n, d, &checks[i], "");
		else if (checks[i].scope == EACH_MEMBER)
			add_peer_tasks(tasks, &n, d, &checks[i]);
		for (size_t k = 0; checks[i].scope == EACH_EXPECTED && k < v->n_expected; k++)
			add_task(tasks, &n, d, &checks[i], v->expected[k]);
	}
	return n;
}

/* Parse the complete JSON lines that the child has written since the last call. */
static void parse_task_output(struct doctor *d, struct task *t, const struct fork_task *a)
{
	const char *end;

	while (a->out.len > t->parsed_len && (end = memchr(a->out.base + t->parsed_len, '\n',
	                                                   a->out.len - t->parsed_len)) != NULL) {
		const char *line = (const char *)a->out.base + t->parsed_len;
		json_t *j = json_loadb(line, (size_t)(end - line), 0, NULL);

		t->parsed_len += (size_t)(end - line) + 1;
		if (json_object_get(j, "here") != NULL) {
			d->reachable_voters += json_get_bool(j, "here");
			t->finished = true;
			json_decref(j);
			continue;
		}
		if (json_array_size(t->findings) == 0)
			t->found_ms = clock_ms(CLOCK_MONOTONIC);
		(void)json_array_append_new(t->findings, j);
	}
}

/* Record a failure for a check whose last line, the one with "here", has not arrived. */
static void report_unfinished(struct doctor *d, struct task *t,
                              const struct doctor_timeout_finding *finding)
{
	d->check = t->check->name;
	d->findings = t->findings;
	doctor_report(d, DOCTOR_FAILURE, finding->remedy, "%s%s%s", t->target_node,
	              t->target_node[0] == '\0' ? "" : ": ", finding->text);
	d->findings = NULL;
	t->finished = true;
}

/* Print pending findings in check order, or out of order once they have waited REORDER_WAIT_MS. */
static void flush_findings(struct doctor *d, struct task *tasks, size_t n)
{
	bool in_order = true;

	for (size_t i = 0; i < n; i++) {
		struct task *t = &tasks[i];

		if (json_array_size(t->findings) > 0 &&
		    (in_order || clock_ms(CLOCK_MONOTONIC) - t->found_ms >= REORDER_WAIT_MS))
			emit_findings(d, t->findings);
		in_order &= t->finished;
	}
}

static bool all_finished(const struct task *tasks, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (!tasks[i].finished)
			return false;
	}
	return true;
}

static void run_tasks(struct doctor *d, struct task *tasks, size_t n, int64_t deadline_ms)
{
	struct fork_task children[TASKS_MAX];

	for (size_t i = 0; i < n; i++)
		(void)fork_task_start(&children[i], run_task, &tasks[i]);
	while (!all_finished(tasks, n) && clock_ms(CLOCK_MONOTONIC) < deadline_ms) {
		const int64_t left_ms = deadline_ms - clock_ms(CLOCK_MONOTONIC);

		fork_task_wait(children, n,
		               (int)(left_ms < REORDER_WAIT_MS ? left_ms : REORDER_WAIT_MS));
		for (size_t i = 0; i < n; i++) {
			parse_task_output(d, &tasks[i], &children[i]);
			if (children[i].fd < 0 && !tasks[i].finished)
				report_unfinished(d, &tasks[i], &process_lost);
		}
		flush_findings(d, tasks, n);
	}
	for (size_t i = 0; i < n; i++) {
		if (!tasks[i].finished)
			report_unfinished(d, &tasks[i], &tasks[i].check->on_timeout);
		fork_task_close(&children[i]);
	}
	flush_findings(d, tasks, n);
}

/* Report the node's state again if it changed while the checks were running. */
static void recheck_node_state(struct doctor *d, int64_t fetched_ms)
{
	json_auto_t *status =
	    d->node_up && clock_ms(CLOCK_MONOTONIC) - fetched_ms >= STATUS_MAX_AGE_MS
	        ? fetch_local_status(d->cli)
	        : NULL;

	if (json_is_object(status) &&
	    strcmp(json_get_str(status, "state"), json_get_str(d->status, "state")) != 0) {
		json_decref(d->status);
		d->status = status;
		status = NULL;
		d->check = "node";
		doctor_check_node(d);
	}
}

/* start_ms is from before the configuration was loaded, which can wait for DNS. */
static void run_checks(struct doctor *d, int64_t start_ms)
{
	const int64_t deadline_ms = clock_ms(CLOCK_MONOTONIC) + TOTAL_TIMEOUT_MS;
	struct task tasks[TASKS_MAX];
	int64_t fetched_ms;
	int64_t travel_ms;
	size_t n;

	d->status = fetch_local_status(d->cli);
	fetched_ms = clock_ms(CLOCK_MONOTONIC);
	d->node_up = json_is_object(d->status);
	d->different_settings = d->node_up ? start_settings_diagnose(d->cli) : NULL;
	d->reachable_voters = 0;
	n = make_tasks(tasks, d);
	travel_ms =
	    PEER_ROUND_TRIPS * json_get_int(json_object_get(d->status, "timing"), "rtt_us") / 1000;
	d->silence_ms =
	    (unsigned)(SILENCE_MS - MIN(fetched_ms - start_ms, PING_TIMEOUT_MS) + travel_ms);
	run_tasks(d, tasks, n, deadline_ms + travel_ms);
	d->reachable_voters += d->node_up;
	if (find_obstacle(d, "peers") != NULL)
		d->reachable_voters = (unsigned)json_get_int(d->status, "reachable");
	d->findings = json_array();
	report_skipped_checks(d);
	recheck_node_state(d, fetched_ms);
	d->check = "quorum";
	doctor_check_quorum(d);
	emit_findings(d, d->findings);
	for (size_t i = 0; i < n; i++)
		json_decref(tasks[i].findings);
	json_decref(d->different_settings);
}

void doctor_print_public(struct cli *c, struct buf *b)
{
	struct doctor d = {
	    .cli = c, .all_findings = json_array(), .json = true, .public_only = true};
	const json_t *finding;
	size_t i;

	run_checks(&d, clock_ms(CLOCK_MONOTONIC));
	json_array_foreach (d.all_findings, i, finding)
		buf_printf(b, "%-8s%-14s%s\n", json_get_str(finding, "level"),
		           json_get_str(finding, "check"), json_get_str(finding, "text"));
	json_decref(d.status);
	json_decref(d.findings);
	json_decref(d.all_findings);
}

int doctor_show(struct cli *c)
{
	struct doctor d = {
	    .cli = c, .all_findings = json_array(), .json = cli_flag_is_set(c, "--json")};
	const int64_t start_ms = clock_ms(CLOCK_MONOTONIC);
	int code = cli_load_config(c, CLI_LOAD_DIAGNOSE);

	/* If the configuration could not be loaded, cli_load_config() has printed the error. */
	if (code == CLI_OK && d.all_findings != NULL) {
		run_checks(&d, start_ms);
		code = print_summary(&d);
	} else {
		code = DOCTOR_FAILURE;
	}
	json_decref(d.status);
	json_decref(d.findings);
	json_decref(d.all_findings);
	return code;
}
