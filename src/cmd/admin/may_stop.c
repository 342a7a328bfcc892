#include "cmd/admin/may_stop.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/base/json_text.h"
#include "lib/control/server.h"
#include "lib/os/clock.h"
#include "node/cli/cli.h"
#include "node/cli/fork_task.h"
#include "node/cli/format.h"
#include "node/cli/remote.h"
#include "node/cli/status.h"
#include "node/config_check.h"

enum {
	REQUEST_TIMEOUT_MS = 5000,
	LATE_MS = 100,           /* two heartbeats; a longer gap suggests a failing member */
	RETRY_INTERVAL_MS = 100, /* while a member's heartbeat is late */
	RETRIES_MAX = 20,        /* enough for that member to respond or time out */
	WAIT_POLL_MS = 1000,     /* polling interval of --wait */
	WAIT_MAX_S = 3600,       /* a hook that waits longer is stuck */
	CONFIG_CHECK_TIMEOUT_MS = 3000,
	REASON_MAX = 4096,
	TEXT_MAX = 8192, /* the reason after line wrapping */
};

/* --- Evaluation ------------------------------------------------------------------------------ */

/* Return true if m has a quorum now. The state of a silent member is only its last report. */
static bool is_known_to_serve(const json_t *m)
{
	return (json_get_bool(m, "heard") || json_get_bool(m, "self")) && cli_status_has_quorum(m);
}

/* Return true if the member is serving and lags by no more than it can apply quickly. */
static bool is_caught_up(const json_t *m)
{
	enum { LAG_MAX = 256 };

	return cli_status_has_quorum(m) && json_get_int(m, "lag") <= LAG_MAX;
}

/* Return true if the member reports a stalled disk or a missing data directory. It detects this
 * several seconds before its peers do. */
static bool has_disk_alarm(const json_t *m)
{
	const json_t *alarm;
	size_t i;

	json_array_foreach (json_object_get(json_object_get(m, "report"), "alarms"), i, alarm) {
		const char *name = json_get_str(alarm, "word");

		if (strcmp(name, "disk_hangs") == 0 || strcmp(name, "data_directory_gone") == 0)
			return true;
	}
	return false;
}

/* Return why a voter cannot be counted toward the quorum, or NULL if it is healthy. */
static const char *unhealthy_reason(const json_t *m)
{
	if (!json_get_bool(m, "heard") && !json_get_bool(m, "self"))
		return "is unreachable";
	if (!json_get_bool(m, "hears_us"))
		return "is not receiving this node's heartbeats";
	if (json_get_bool(json_object_get(m, "report"), "stopping"))
		return "is stopping";
	if (json_is_false(json_object_get(m, "storing")) || has_disk_alarm(m))
		return "cannot write to its disk";
	return is_caught_up(m) ? NULL : "has not caught up yet";
}

/* The last contact is a round trip old even when a heartbeat has just arrived. */
static bool is_late(const json_t *m)
{
	const double rtt_ms = json_number_value(json_object_get(m, "rtt_us")) / 1000;

	return json_number_value(json_object_get(m, "last_contact_ms")) > rtt_ms + LATE_MS;
}

/* The voters that would remain after the node is stopped. */
struct remaining_voters {
	long long voters; /* total in the cluster */
	const json_t *healthy[MEMBERS_MAX];
	size_t n;             /* entries in healthy[] */
	const char *observer; /* a member that reaches a voter this node cannot, or NULL */
	bool late;            /* a healthy voter's heartbeat is late */
};

/* Return the name of a member that receives m's heartbeats, or NULL if there is none. */
static const char *find_observer(const json_t *status, const json_t *m)
{
	const json_t *e;
	size_t i;

	json_array_foreach (json_object_get(status, "edges"), i, e) {
		if (strcmp(json_get_str(e, "from"), json_get_str(m, "name")) == 0 &&
		    json_get_bool(e, "up"))
			return json_get_str(e, "to");
	}
	return NULL;
}

static void collect_remaining(const json_t *status, const char *node, struct remaining_voters *ret,
                              struct buf *problems)
{
	const json_t *m;
	size_t i;

	json_array_foreach (json_object_get(status, "members"), i, m) {
		const char *reason = unhealthy_reason(m);

		if (!json_get_bool(m, "voter"))
			continue;
		ret->voters++;
		if (strcmp(json_get_str(m, "name"), node) == 0)
			continue;
		if (reason != NULL)
			buf_printf(problems, "; %s %s", json_get_str(m, "name"), reason);
		if (reason != NULL && !json_get_bool(m, "heard") &&
		    find_observer(status, m) != NULL)
			ret->observer = find_observer(status, m);
		if (reason == NULL && ret->n < MEMBERS_MAX)
			ret->healthy[ret->n++] = m;
		ret->late |= reason == NULL && is_late(m);
	}
}

/* Return true if connectivity between a and b is down in either direction. */
static bool is_partitioned(const json_t *status, const json_t *a, const json_t *b)
{
	const char *const names[] = {json_get_str(a, "name"), json_get_str(b, "name")};
	const json_t *e;
	size_t i;

	json_array_foreach (json_object_get(status, "edges"), i, e) {
		const char *from = json_get_str(e, "from");
		const char *to = json_get_str(e, "to");

		if (json_is_false(json_object_get(e, "up")) &&
		    ((strcmp(from, names[0]) == 0 && strcmp(to, names[1]) == 0) ||
		     (strcmp(from, names[1]) == 0 && strcmp(to, names[0]) == 0)))
			return true;
	}
	return false;
}

/* Return the number of healthy voters that the best connected one could lead, including itself.
 * Broken links are appended to problems. */
static long long count_connected(const json_t *status, const struct remaining_voters *remaining,
                                 struct buf *problems)
{
	long long most = 0;

	for (size_t i = 0; i < remaining->n; i++) {
		long long connected = 1;

		for (size_t j = 0; j < remaining->n; j++) {
			const bool partitioned =
			    i != j &&
			    is_partitioned(status, remaining->healthy[i], remaining->healthy[j]);

			connected += i != j && !partitioned;
			if (partitioned && i < j)
				buf_printf(problems, "; %s and %s cannot reach each other",
				           json_get_str(remaining->healthy[i], "name"),
				           json_get_str(remaining->healthy[j], "name"));
		}
		most = connected > most ? connected : most;
	}
	return most;
}

static const json_t *find_member(const json_t *status, const char *node)
{
	return json_find(json_object_get(status, "members"), "name", node);
}

/* A node that is still joining lists the members that it reaches, but not yet their roles. */
static bool knows_voters(const json_t *status)
{
	const json_t *m;
	size_t i;

	json_array_foreach (json_object_get(status, "members"), i, m) {
		if (json_get_bool(m, "voter"))
			return true;
	}
	return false;
}

/* Return the number of voters required both to serve and to commit writes. */
static long long required_voters(const json_t *status, long long voters)
{
	const long long serve = json_get_int(status, "needed");

	return serve > voters / 2 + 1 ? serve : voters / 2 + 1;
}

static enum may_stop_result evaluate_remaining(const struct remaining_voters *remaining,
                                               long long connected, long long quorum)
{
	if (connected < quorum)
		return connected == remaining->voters - 1 ? MAY_STOP_NEVER : MAY_STOP_NO;
	return remaining->late ? MAY_STOP_RETRY : MAY_STOP_YES;
}

static bool awaits_upstreams(const json_t *m)
{
	return json_get_bool(json_object_get(m, "report"), "awaits_upstreams");
}

/* Return true, with the reason, if another member may depend on the upstreams of `stopping`. A
 * member that waits for an upstream itself can always be restarted, because that may repair it. */
static bool is_rollout_held(const json_t *status, const json_t *stopping, struct buf *reason)
{
	const json_t *m;
	size_t i;

	if (awaits_upstreams(stopping) || !is_known_to_serve(stopping))
		return false;
	json_array_foreach (json_object_get(status, "members"), i, m) {
		if (!awaits_upstreams(m) || !is_known_to_serve(m))
			continue;
		buf_printf(reason,
		           "%s cannot yet serve all that the other members serve: see "
		           "`erlmcp-admin status` there",
		           json_get_str(m, "name"));
		return true;
	}
	return false;
}

enum may_stop_result may_stop_evaluate(const json_t *status, const char *node, struct buf *reason)
{
	const bool is_local = strcmp(node, json_get_str(status, "node")) == 0;
	const json_t *m = find_member(status, node);
	enum may_stop_result result = MAY_STOP_NO;
	struct remaining_voters remaining = {0};
	AUTO_BUF problems = buf_with_limit(REASON_MAX);
	long long connected;
	long long quorum;

	if (!is_local && !knows_voters(status)) {
		buf_printf(reason,
		           "this node has not joined a cluster yet: `cluster status` shows why");
		return MAY_STOP_NO;
	}
	/* The local node may not have joined yet. Any other unknown name may be a mistyped voter.
	 */
	if (m == NULL && !is_local) {
		buf_printf(reason, "%s is not a known member: check the name with `cluster status`",
		           node);
		return MAY_STOP_NO;
	}
	if (is_rollout_held(status, m, reason))
		return MAY_STOP_NO;
	if (!json_get_bool(m, "voter")) {
		buf_printf(reason, "%s is not a voter: stopping it does not affect the quorum",
		           node);
		return MAY_STOP_YES;
	}
	collect_remaining(status, node, &remaining, &problems);
	connected = count_connected(status, &remaining, &problems);
	quorum = required_voters(status, remaining.voters);
	if (!cli_status_has_quorum(status)) {
		buf_printf(reason,
		           "this node is not serving and cannot check the quorum; run may-stop on "
		           "another node: %s",
		           json_get_str(status, "why"));
	} else if (json_get_str(status, "change")[0] != '\0') {
		buf_printf(reason, "a membership change is in progress: %s",
		           json_get_str(status, "change"));
	} else if (connected < quorum && remaining.observer != NULL) {
		buf_printf(reason,
		           "this node cannot check the quorum%s from here, but reachable from %s: "
		           "run may-stop there",
		           buf_text(&problems), remaining.observer);
	} else {
		result = evaluate_remaining(&remaining, connected, quorum);
		buf_printf(reason, "without %s %lld of %lld voters would serve, %lld %s needed%s",
		           node, connected, remaining.voters, quorum, quorum == 1 ? "is" : "are",
		           buf_text(&problems) == NULL ? "" : buf_text(&problems));
	}
	return result;
}

/* --- Querying the node ----------------------------------------------------------------------- */

static int check_once(struct cli *c, const char *node, enum may_stop_result *ret,
                      struct buf *reason)
{
	const struct control_request request = {c->config.values.data_dir, "cluster-status", NULL,
	                                        0, REQUEST_TIMEOUT_MS};
	struct control_result response;
	json_auto_t *status = NULL;

	if (cli_request(c, &request, &response) != CLI_OK)
		return CLI_DOWN;
	status = json_parse(buf_view(&response.out));
	buf_reset(reason);
	if (json_is_object(status))
		*ret = may_stop_evaluate(status, node, reason);
	else
		(void)fprintf(stderr, "%s: the node returned an invalid status response\n",
		              c->program);
	buf_close(&response.out);
	buf_close(&response.err);
	return buf_text(reason) == NULL || reason->len == 0 ? CLI_DOWN : CLI_OK;
}

/* Evaluate the status, retrying for a limited time while a voter's heartbeat is late. */
static int check_with_retry(struct cli *c, const char *node, enum may_stop_result *ret,
                            struct buf *reason)
{
	int code = check_once(c, node, ret, reason);

	for (int i = 0; i < RETRIES_MAX && code == CLI_OK && *ret == MAY_STOP_RETRY; i++) {
		sleep_ms(RETRY_INTERVAL_MS);
		code = check_once(c, node, ret, reason);
	}
	return code;
}

static void print_result(bool yes, const char *reason)
{
	AUTO_BUF b = {0};
	const struct formatter p = {NULL, &b, false};

	buf_init(&b, TEXT_MAX);
	buf_printf(&b, yes ? "yes:" : "no: ");
	format_wrapped(&p, reason, 4, 1);
	(void)fwrite(b.base, 1, b.len, stdout);
}

static void write_first_config_error(void *config, int fd)
{
	json_auto_t *problems = config_check(config, false);
	const json_t *problem;
	AUTO_BUF b = buf_with_limit(SIZE_MAX);
	size_t i;

	json_array_foreach (problems, i, problem) {
		if (!config_problem_is_error(problem) || json_get_bool(problem, "unresolved"))
			continue;
		config_problem_describe(problem, &b);
		(void)dprintf(fd, "%s", buf_text(&b) == NULL ? "" : buf_text(&b));
		break;
	}
}

/* A child process reads the files, because they may be on a stalled disk. */
static void warn_about_local_files(struct cli *c)
{
	struct fork_task task;

	(void)fflush(stdout);
	if (!fork_task_run(&task, write_first_config_error, &c->config, CONFIG_CHECK_TIMEOUT_MS))
		(void)printf("warning: the check of this node's configuration did not finish; run "
		             "`erlmcp validate`\n");
	else if (task.out.len > 0 && buf_text(&task.out) != NULL)
		(void)printf(
		    "warning: this node would not restart, or not serve as it does now, until "
		    "the errors from `erlmcp validate` are fixed: %s\n",
		    buf_text(&task.out));
	fork_task_close(&task);
}

/* The files of a node that is remote or was started with options cannot be checked directly, so
 * rely on its alarms. */
static void warn_about_alarms(struct cli *c, const char *node)
{
	json_auto_t *status = remote_local_status(c);
	const json_t *report = json_object_get(find_member(status, node), "report");
	const json_t *alarm;
	size_t i;

	json_array_foreach (json_object_get(report, "alarms"), i, alarm) {
		const char *name = json_get_str(alarm, "word");

		if (strcmp(name, "upstreams_invalid") == 0 || strcmp(name, "rules_invalid") == 0 ||
		    strcmp(name, "certificate_reload_failed") == 0 ||
		    strcmp(name, "file_hangs") == 0)
			(void)printf("warning: %s would lose its last valid configuration in a "
			             "restart: alarm %s is active\n",
			             node, name);
	}
}

int may_stop_wait(struct cli *c, const char *node, long wait_s)
{
	const time_t deadline = time(NULL) + wait_s;
	enum may_stop_result result = MAY_STOP_NO;
	AUTO_BUF reason = buf_with_limit(REASON_MAX);
	char shown[REASON_MAX] = "";
	int code = check_with_retry(c, node, &result, &reason);

	while (code == CLI_OK && result != MAY_STOP_YES && result != MAY_STOP_NEVER &&
	       time(NULL) < deadline) {
		if (strcmp(shown, buf_text(&reason)) != 0)
			(void)fprintf(stderr, "waiting: %s\n", buf_text(&reason));
		(void)snprintf(shown, sizeof shown, "%s", buf_text(&reason));
		sleep_ms(WAIT_POLL_MS);
		code = check_with_retry(c, node, &result, &reason);
	}
	if (code == CLI_OK) {
		print_result(result == MAY_STOP_YES, buf_text(&reason));
		if (strcmp(node, c->config.values.node_name) == 0)
			warn_about_local_files(c);
		warn_about_alarms(c, node);
		code = result == MAY_STOP_YES ? CLI_OK : CLI_FAILED;
	}
	return code;
}

int may_stop_command(struct cli *c)
{
	const char *name = c->args[0];
	const char *wait = cli_flag_value(c, "--wait");
	char *end = NULL;
	const long wait_s = wait == NULL ? 0 : strtol(wait, &end, 10);
	char node[NODE_NAME_MAX];
	int code;

	if (wait != NULL && (end == wait || *end != '\0' || wait_s < 0 || wait_s > WAIT_MAX_S)) {
		(void)fprintf(stderr, "%s: --wait requires a number of seconds, at most %d\n",
		              c->program, WAIT_MAX_S);
		return CLI_USAGE;
	}
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	remote_node_name(c, name == NULL ? c->config.values.node_name : name, node, sizeof node);
	c->only_reports = wait_s == 0;
	if (code == CLI_OK)
		code = may_stop_wait(c, node, wait_s);
	config_close(&c->config);
	return code;
}
