/* Runs the checks of `erlmcp-admin doctor` and prints their findings.
 *
 * The checks run concurrently, each in its own process, so that delays from an unreachable DNS
 * server, a stalled disk or dropped packets do not add up. A check that times out is reported as a
 * failure. */
#include "cmd/admin/doctor/doctor.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/fork_task.h"
#include "cli/format.h"
#include "cli/remote.h"
#include "cli/status.h"
#include "cmd/admin/doctor/internal.h"
#include "cmd/admin/explain.h"
#include "erlang/net/blocking_client.h"

enum {
	FINDING_MAX = 1500,
	TEXT_MAX = 16384,
	HEAD = 22,
	TASKS_MAX = 48, /* DNS and peer checks for 16 members, plus the other checks */
	PING_MS = 1000, /* for pinging the local node */
	ASK_MS = 1500,  /* for the ping and the status query together */
	ALL_MS = 4300,  /* for all checks, so that the command finishes within 5 s */
	ORDER_MS = 300, /* longest time a finding is held back to keep the output in order */
	AGED_MS = 1000, /* the node's status is fetched again once it is this old */
};

/* The checks in output order. An earlier failure is often the cause of later ones. */
static const struct check {
	const char *name;
	void (*run)(struct doctor *d);
	const struct doctor_late late;
	enum { ONCE, EACH_EXPECTED, EACH_MEMBER } times;
} checks[] = {
    {"configuration", doctor_configuration, {"it cannot be examined", "try again"}, ONCE},
    {"cookie", doctor_cookie, {"its file does not answer", "look at the disk of ~"}, ONCE},
    {"permissions", doctor_permissions, {DOCTOR_HANGS, DOCTOR_HANGS_REMEDY}, ONCE},
    {"disk", doctor_disk, {DOCTOR_HANGS, DOCTOR_HANGS_REMEDY}, ONCE},
    {"node", doctor_node, {DOCTOR_HANGS, DOCTOR_HANGS_REMEDY}, ONCE},
    {"alarms", doctor_alarms, {"they are not told", "try again"}, ONCE},
    {"limits", doctor_limits, {"they are not told", "try again"}, ONCE},
    {"names",
     doctor_names,
     {"no name server answers",
      "the name server is down, or the network to it is cut; names are not the fault"},
     EACH_EXPECTED},
    {"ports", doctor_ports, {"the system does not answer", "look at its log (dmesg)"}, ONCE},
    {"epmd",
     doctor_epmd,
     {"nobody answers on this host",
      "the node is EPMD itself where there is no other: does it hang? Else: is port 4369 filtered "
      "here?"},
     ONCE},
    {"peers",
     doctor_peers,
     {"does not answer", "start its host, or heal the network to it (RB-010)"},
     EACH_MEMBER},
};

enum { CHECKS = sizeof checks / sizeof checks[0] };

/* One execution of a check in a child process. */
struct task {
	const struct check *check;
	const char *subject;     /* name of the node being checked, or "" */
	const struct doctor *of; /* context that the child copies */
	size_t taken;            /* bytes of child output parsed so far */
	json_t *findings;        /* findings not yet printed; owned */
	int64_t found_ms;        /* arrival time of the oldest unprinted finding */
	bool over;
};

static const char *const level_names[] = {"ok", "warning", "failure"};
static const char *const level_colours[] = {"32", "33;1", "31;1"};

/* --- Findings ------------------------------------------------------------------------ */

void doctor_say(struct doctor *d, int level, const char *remedy, const char *fmt, ...)
{
	char text[FINDING_MAX];
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	(void)json_array_append_new(
	    d->findings,
	    json_pack("{s:s, s:s, s:o, s:s}", "level", level_names[level], "text", text, "remedy",
	              remedy == NULL ? json_null() : json_string(remedy), "check", d->check));
}

static int level_of(const json_t *finding)
{
	int level = DOCTOR_OK;

	while (strcmp(page_text(finding, "level"), level_names[level]) != 0 &&
	       level < DOCTOR_FAILURE)
		level++;
	return level;
}

static void print_finding(const json_t *f)
{
	const int level = level_of(f);
	const char *word = level_names[level];
	char remedy[FINDING_MAX];
	struct buf b;
	const struct page p = {NULL, &b, show_colour(stdout)};

	buf_init(&b, TEXT_MAX);
	page_coloured(&p, level_colours[level], word);
	buf_printf(&b, "%*s%-*s", (int)(8 - strlen(word)), "", HEAD - 9, page_text(f, "check"));
	page_sentence(&p, page_text(f, "text"), HEAD, 1);
	if (page_text(f, "remedy")[0] != '\0') {
		(void)snprintf(remedy, sizeof remedy, "-> %s", page_text(f, "remedy"));
		page_sentence(&p, remedy, HEAD, 0);
	}
	(void)fwrite(b.base, 1, b.len, stdout);
	(void)fflush(stdout);
	buf_close(&b);
}

/* Count the findings, print them unless --json was given, and move them to the overall list. */
static void tell(struct doctor *d, json_t *findings)
{
	json_t *f;
	size_t i;

	json_array_foreach (findings, i, f) {
		const int level = level_of(f);

		d->counts[level]++;
		d->worst = level > d->worst ? level : d->worst;
		if (!d->json)
			print_finding(f);
	}
	(void)json_array_extend(d->all, findings);
	(void)json_array_clear(findings);
}

static int conclude(const struct doctor *d)
{
	if (d->json) {
		json_t *root = json_pack("{s:i, s:s, s:s, s:O}", "version", 1, "node",
		                         d->c->config.values.node_name, "verdict",
		                         level_names[d->worst], "findings", d->all);

		(void)json_dumpf(root, stdout, JSON_COMPACT);
		(void)printf("\n");
		json_decref(root);
	} else {
		(void)printf("\n%d ok, %d warning%s, %d failure%s\n", d->counts[0], d->counts[1],
		             d->counts[1] == 1 ? "" : "s", d->counts[2],
		             d->counts[2] == 1 ? "" : "s");
	}
	return d->worst;
}

/* --- Child processes ------------------------------------------------------------------------- */

static void put_line(int fd, const json_t *j)
{
	char *text = json_dumps(j, JSON_COMPACT);

	if (text != NULL)
		(void)dprintf(fd, "%s\n", text);
	free(text);
}

static void run_task(void *arg, int fd)
{
	const struct task *t = arg;
	struct doctor d = *t->of;
	const json_t *f;
	json_t *here;
	size_t i;

	d.findings = json_array();
	d.check = t->check->name;
	if (t->check->times == EACH_MEMBER || strcmp(d.check, "epmd") == 0)
		d.tool = remote_open(d.c);
	d.subject = t->subject;
	t->check->run(&d);
	json_array_foreach (d.findings, i, f)
		put_line(fd, f);
	here = json_pack("{s:b}", "here", d.here);
	put_line(fd, here);
}

/* Write the local node's status to fd. A dead node may have left its socket behind, so ping it
 * first, which fails without printing an error. */
static void ask_node(void *arg, int fd)
{
	struct cli *c = arg;
	const struct control_request ping = {c->config.values.data_dir, "ping", NULL, 0, PING_MS};
	struct control_answer a;
	struct buf json;

	if (control_call(&ping, &a) != ST_OK || explain_ask(c, NULL, &json) != CLI_OK)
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
static json_t *node_now(struct cli *c)
{
	const int64_t until_ms = aside_now_ms() + ASK_MS;
	json_t *told = NULL;
	struct aside a;

	if (!aside_begin(&a, ask_node, c))
		return NULL;
	while (a.fd >= 0 && aside_now_ms() < until_ms)
		aside_wait(&a, 1, (int)(until_ms - aside_now_ms()));
	if (a.out.len > 0)
		told = json_loadb((const char *)a.out.base, a.out.len, 0, NULL);
	aside_end(&a);
	return told;
}

/* --- Running all checks ---------------------------------------------------------------------- */

static void add_task(struct task *tasks, size_t *n, const struct doctor *d,
                     const struct check *check, const char *subject)
{
	if (*n < TASKS_MAX)
		tasks[(*n)++] = (struct task){
		    .check = check, .subject = subject, .of = d, .findings = json_array()};
}

/* Add one task per peer, using the expected members if the node's member list is unavailable. */
static void add_peers(struct task *tasks, size_t *n, const struct doctor *d,
                      const struct check *check)
{
	const struct node_config *v = &d->c->config.values;
	const json_t *members = json_object_get(d->told, "members");
	const size_t before = *n;
	const json_t *m;
	size_t i;

	json_array_foreach (members, i, m) {
		if (strcmp(page_text(m, "name"), v->node_name) != 0)
			add_task(tasks, n, d, check, page_text(m, "name"));
	}
	for (i = 0; members == NULL && i < v->n_expected; i++) {
		if (strcmp(v->expected[i], v->node_name) != 0)
			add_task(tasks, n, d, check, v->expected[i]);
	}
	if (*n == before)
		add_task(tasks, n, d, check, "");
}

static size_t make_tasks(struct task *tasks, const struct doctor *d)
{
	const struct node_config *v = &d->c->config.values;
	size_t n = 0;

	for (size_t i = 0; i < CHECKS; i++) {
		if (checks[i].times == ONCE)
			add_task(tasks, &n, d, &checks[i], "");
		else if (checks[i].times == EACH_MEMBER)
			add_peers(tasks, &n, d, &checks[i]);
		for (size_t k = 0; checks[i].times == EACH_EXPECTED && k < v->n_expected; k++)
			add_task(tasks, &n, d, &checks[i], v->expected[k]);
	}
	return n;
}

/* Parse the complete JSON lines that the child has written since the last call. */
static void take_lines(struct doctor *d, struct task *t, const struct aside *a)
{
	const char *end;

	while (a->out.len > t->taken &&
	       (end = memchr(a->out.base + t->taken, '\n', a->out.len - t->taken)) != NULL) {
		const char *line = (const char *)a->out.base + t->taken;
		json_t *j = json_loadb(line, (size_t)(end - line), 0, NULL);

		t->taken += (size_t)(end - line) + 1;
		if (json_object_get(j, "here") != NULL) {
			d->here += page_truth(j, "here");
			json_decref(j);
			continue;
		}
		if (json_array_size(t->findings) == 0)
			t->found_ms = aside_now_ms();
		(void)json_array_append_new(t->findings, j);
	}
	t->over = a->fd < 0;
}

/* Record a failure for a check that did not finish in time. */
static void give_up(struct doctor *d, struct task *t)
{
	d->check = t->check->name;
	d->findings = t->findings;
	doctor_say(d, DOCTOR_FAILURE, t->check->late.remedy, "%s%s%s", t->subject,
	           t->subject[0] == '\0' ? "" : ": ", t->check->late.text);
	d->findings = NULL;
	t->over = true;
}

/* Print pending findings in check order, or out of order once they have waited REORDER_WAIT_MS. */
static void tell_found(struct doctor *d, struct task *tasks, size_t n)
{
	bool in_order = true;

	for (size_t i = 0; i < n; i++) {
		struct task *t = &tasks[i];

		if (json_array_size(t->findings) > 0 &&
		    (in_order || aside_now_ms() - t->found_ms >= ORDER_MS))
			tell(d, t->findings);
		in_order &= t->over;
	}
}

static bool all_over(const struct task *tasks, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (!tasks[i].over)
			return false;
	}
	return true;
}

static void run_tasks(struct doctor *d, struct task *tasks, size_t n, int64_t until_ms)
{
	struct aside asides[TASKS_MAX];

	for (size_t i = 0; i < n; i++)
		(void)aside_begin(&asides[i], run_task, &tasks[i]);
	while (!all_over(tasks, n) && aside_now_ms() < until_ms) {
		const int64_t left_ms = until_ms - aside_now_ms();

		aside_wait(asides, n, (int)(left_ms < ORDER_MS ? left_ms : ORDER_MS));
		for (size_t i = 0; i < n; i++)
			take_lines(d, &tasks[i], &asides[i]);
		tell_found(d, tasks, n);
	}
	for (size_t i = 0; i < n; i++) {
		if (!tasks[i].over)
			give_up(d, &tasks[i]);
		aside_end(&asides[i]);
	}
	tell_found(d, tasks, n);
}

/* Report the node's state again if it changed while the checks were running. */
static void look_again(struct doctor *d, int64_t told_ms)
{
	json_t *now = d->up && aside_now_ms() - told_ms >= AGED_MS ? node_now(d->c) : NULL;

	if (json_is_object(now) &&
	    strcmp(page_text(now, "state"), page_text(d->told, "state")) != 0) {
		json_decref(d->told);
		d->told = now;
		now = NULL;
		d->check = "node";
		doctor_node(d);
	}
	json_decref(now);
}

static void examine(struct doctor *d)
{
	const int64_t until_ms = aside_now_ms() + ALL_MS;
	struct task tasks[TASKS_MAX];
	int64_t told_ms;
	size_t n;

	d->told = node_now(d->c);
	told_ms = aside_now_ms();
	d->up = json_is_object(d->told);
	d->here = 0;
	n = make_tasks(tasks, d);
	run_tasks(d, tasks, n, until_ms);
	d->here += d->up;
	d->findings = json_array();
	look_again(d, told_ms);
	d->check = "quorum";
	doctor_quorum(d);
	tell(d, d->findings);
	for (size_t i = 0; i < n; i++)
		json_decref(tasks[i].findings);
}

int doctor_show(struct cli *c, int argc, char **argv)
{
	struct doctor d = {.c = c, .all = json_array(), .json = cli_flag(argc, argv, "--json")};
	int code = cli_load(c, CLI_SHOW);

	/* If the configuration could not be loaded, cli_load() has printed the error. */
	if (code == CLI_OK && d.all != NULL) {
		examine(&d);
		code = conclude(&d);
	} else {
		code = DOCTOR_FAILURE;
	}
	json_decref(d.told);
	json_decref(d.findings);
	json_decref(d.all);
	config_close(&c->config);
	return code;
}
