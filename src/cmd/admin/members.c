#include "cmd/admin/members.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/admin/may_stop.h"
#include "erlang/term/term.h"
#include "lib/base/alloc.h"
#include "lib/base/arena.h"
#include "lib/base/json.h"
#include "lib/base/json_text.h"
#include "lib/os/clock.h"
#include "node/cli/cli.h"
#include "node/cli/format.h"
#include "node/cli/remote.h"
#include "node/cli/status.h"
#include "node/cli/survey.h"

enum {
	COMMAND_TIMEOUT_MS = 30000, /* the node asks about homes, and waits 10 s for the leader */
	CHANGE_TIMEOUT_S = 120,     /* long enough for a new member to catch up */
	SAFE_TIMEOUT_S = 300,       /* for --when-safe */
	POLL_MS = 200,              /* interval between progress checks */
	GRACE_POLLS = 5,            /* the change may not have reached the local node yet */
	UNSEEN_POLLS_MAX = 25,      /* by then, it has been lost or canceled */
	STATUS_TIMEOUT_MS = 5000,
	REASON_MAX = 65536, /* a rejection, including its quorum calculation */
	ARGS_MAX = 18,      /* a command and the maximum number of nodes */
};

/* Return a new reference to the local node's status, or NULL if it does not respond. */
static json_t *fetch_status(struct cli *c)
{
	const struct control_request request = {c->config.values.data_dir, "cluster-status", NULL,
	                                        0, STATUS_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};

	if (control_call(&request, &response) != ST_OK)
		return NULL;
	return json_parse(buf_view(&response.out));
}

static const json_t *find_node(const json_t *status, const char *name)
{
	return json_find(json_object_get(status, "members"), "name", name);
}

/* Return the node that a command names first. Only `leave` can omit it, for the local node. */
static const char *subject_of(const json_t *status, const char *const *args, size_t n)
{
	return n > 1 ? args[1] : json_get_str(status, "node");
}

static bool removes_subject(const char *command)
{
	return strcmp(command, "leave") == 0 || strcmp(command, "replace") == 0;
}

/* Return whether the status shows the result of a command. A change also ends if it is canceled, or
 * if its new node disappears. */
static bool has_taken_effect(const json_t *status, const char *const *args, size_t n)
{
	const json_t *subject = find_node(status, subject_of(status, args, n));
	const bool is_member = json_get_bool(subject, "member");
	const bool is_voter = json_get_bool(subject, "voter");
	const bool joins_as_standby = strcmp(args[0], "join") == 0 && n > 2;

	if (removes_subject(args[0]))
		return !is_member;
	if (strcmp(args[0], "demote") == 0 || joins_as_standby)
		return is_member && !is_voter;
	return is_voter;
}

/* Return whether another member, of those in the status, no longer lists the local node. */
static bool is_removal_confirmed(struct cli *c, const json_t *status)
{
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);
	const struct term *format = term_atom(&arena, "json");
	const struct remote_call call = {.module = "erlmcp_split_brain_detector",
	                                 .function = "explain",
	                                 .args = &format,
	                                 .n_args = 1,
	                                 .timeout_ms = STATUS_TIMEOUT_MS};
	AUTO_SURVEY survey = {.cli = c};
	const json_t *m;
	size_t i;

	json_array_foreach (json_object_get(status, "members"), i, m) {
		if (json_get_bool(m, "member") && !json_get_bool(m, "self"))
			(void)survey_add(&survey, json_get_str(m, "name"));
	}
	(void)survey_ask(&survey, &call);
	SURVEY_EACH (member, &survey) {
		json_auto_t *view = json_parse(buf_view(&member->reply));

		if (find_node(view, member->name) != NULL &&
		    find_node(view, json_get_str(status, "node")) == NULL)
			return true;
	}
	return false;
}

/* A node stops when it is removed, but it can also have crashed before that. status is its last
 * one, or NULL. */
static int report_silence(struct cli *c, const json_t *status, const char *const *args, size_t n)
{
	const bool is_local =
	    strcmp(subject_of(status, args, n), json_get_str(status, "node")) == 0;

	if (removes_subject(args[0]) && is_local && is_removal_confirmed(c, status)) {
		(void)printf("the local node has been removed, and has stopped\n");
		return CLI_OK;
	}
	(void)fprintf(
	    stderr, "erlmcp-admin: the local node stopped responding, so the membership change may "
	            "be incomplete: run `cluster status` on another member\n");
	return CLI_DOWN;
}

/* Print the reason for a rejection to stderr, wrapped if that is a terminal and the reason is a
 * single line. */
static void print_rejection(const char *reply)
{
	static const char label[] = "refused:";
	AUTO_BUF b = buf_with_limit(REASON_MAX);
	const struct formatter p = {NULL, &b, false};
	char *reason;

	if (!isatty(STDERR_FILENO) || strchr(reply, '\n') != strrchr(reply, '\n')) {
		(void)fprintf(stderr, "%s %s", label, reply);
		return;
	}
	reason = xstrndup(reply, strcspn(reply, "\n"));
	buf_printf(&b, "%s", label);
	format_wrapped(&p, reason, (int)strlen(label), 1);
	(void)fwrite(b.base, 1, b.len, stderr);
	free(reason);
}

/* Follow a removal that goes on without the request, for as long as its handover takes. Returns
 * CLI_OK once its membership change has started. *status is as in wait_for_change(). */
static int wait_for_handover(struct cli *c, const char *const *args, size_t n, json_t **status)
{
	json_auto_t *printed = NULL;

	for (;;) {
		json_t *fetched = fetch_status(c);
		const json_t *removal = json_find(json_object_get(fetched, "removals"), "node",
		                                  subject_of(fetched, args, n));
		const json_t *state = json_object_get(removal, "state");
		json_t *text = json_object_get(removal, "text");
		AUTO_BUF line = buf_with_limit(SIZE_MAX);

		if (fetched == NULL)
			return CLI_OK; /* wait_for_change() finds out why */
		json_decref(*status);
		*status = fetched;
		buf_printf(&line, "%s\n", json_get_str(removal, "text"));
		if (json_is_str(state, "refused")) {
			print_rejection(buf_text(&line));
			return CLI_FAILED;
		}
		/* The response to the request has shown the first of the waits. */
		if (json_is_str(state, "started") ||
		    (printed != NULL && !json_equal(text, printed)))
			(void)fputs(text == NULL ? "" : buf_text(&line), stdout);
		(void)fflush(stdout);
		if (!json_is_str(state, "waiting"))
			return CLI_OK;
		json_decref(printed);
		printed = json_incref(text);
		sleep_ms(POLL_MS);
	}
}

/* Wait for the membership change to complete, printing a line for each step. *status is the local
 * node's latest, which this replaces. */
static int wait_for_change(struct cli *c, const char *const *args, size_t n, json_t **status)
{
	char last[1024] = "";

	for (int polls = 0; polls < CHANGE_TIMEOUT_S * 1000 / POLL_MS; polls++) {
		json_t *fetched = fetch_status(c);
		const char *current = json_get_str(fetched, "change");
		const bool was_seen = last[0] != '\0';

		if (fetched == NULL)
			return report_silence(c, *status, args, n);
		json_decref(*status);
		*status = fetched;
		if (current[0] != '\0' && strcmp(current, last) != 0) {
			(void)printf("%s\n", current);
			(void)fflush(stdout);
			(void)snprintf(last, sizeof last, "%s", current);
		}
		if (current[0] == '\0' && (was_seen || polls >= GRACE_POLLS) &&
		    has_taken_effect(*status, args, n)) {
			(void)printf("done\n");
			return CLI_OK;
		}
		if (current[0] == '\0' && (was_seen || polls >= UNSEEN_POLLS_MAX)) {
			(void)fprintf(
			    stderr,
			    "erlmcp-admin: the membership change has not taken effect: check "
			    "`cluster status`, and repeat the command if it still applies\n");
			return CLI_FAILED;
		}
		sleep_ms(POLL_MS);
	}
	(void)fprintf(stderr,
	              "erlmcp-admin: the membership change is still in progress after %d s: follow "
	              "it with `cluster status`, or stop it with `cluster cancel`\n",
	              CHANGE_TIMEOUT_S);
	return CLI_FAILED;
}

static bool completes_immediately(const char *function)
{
	return strcmp(function, "transfer_leader") == 0 || strcmp(function, "cancel") == 0 ||
	       strcmp(function, "bootstrap") == 0 || strcmp(function, "readmit") == 0;
}

static int submit_command(struct cli *c, const char *const *args, size_t n)
{
	const struct control_request request = {c->config.values.data_dir, "order", args, n,
	                                        COMMAND_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	int code = cli_request(c, &request, &response);

	if (code != CLI_OK)
		return code;
	code = response.exit_code;
	(void)fwrite(response.out.base, 1, response.out.len, stdout);
	(void)fflush(stdout);
	if (response.err.len > 0 && buf_text(&response.err) != NULL)
		print_rejection(buf_text(&response.err));
	return code;
}

/* The seeds of a recovered cluster join by themselves, so a `cluster join` can meet a change that
 * is under way or complete. Wait for those. Returns true if they have done what the command asks.
 */
static bool await_rejoins(struct cli *c, const char *const *args, size_t n)
{
	char last[1024] = "";

	for (int polls = 0; polls < CHANGE_TIMEOUT_S * 1000 / POLL_MS; polls++) {
		json_auto_t *status = fetch_status(c);
		const char *current = json_get_str(status, "change");

		if (current[0] == '\0' ||
		    !json_get_bool(json_object_get(status, "quorum"), "regrowing"))
			return cli_status_has_quorum(status) && has_taken_effect(status, args, n);
		if (strcmp(current, last) != 0)
			(void)fprintf(stderr, "waiting: %s\n", current);
		(void)snprintf(last, sizeof last, "%s", current);
		sleep_ms(POLL_MS);
	}
	return false;
}

static int await_safe_removal(struct cli *c, const char *const *args, size_t n)
{
	char node[NODE_NAME_MAX];

	remote_node_name(c, n > 1 ? args[1] : c->config.values.node_name, node, sizeof node);
	return may_stop_wait(c, node, SAFE_TIMEOUT_S);
}

static int change_and_wait(struct cli *c, const char *const *args, size_t n)
{
	const bool adds_voter = strcmp(args[0], "join") == 0 && n == 2;
	json_auto_t *status = NULL;
	int code;

	if (adds_voter && await_rejoins(c, args, n)) {
		(void)printf("%s is already a voter\ndone\n", args[1]);
		return CLI_OK;
	}
	/* A node that leaves can stop before it is asked again. */
	status = fetch_status(c);
	code = submit_command(c, args, n);
	if (code == CLI_FAILED && adds_voter && await_rejoins(c, args, n)) {
		(void)printf("%s has joined by itself\ndone\n", args[1]);
		return CLI_OK;
	}
	if (code == CLI_OK && removes_subject(args[0]) && !cli_flag_is_set(c, "--temporary"))
		code = wait_for_handover(c, args, n, &status);
	return code == CLI_OK ? wait_for_change(c, args, n, &status) : code;
}

/* Return the last argument of the node's function that a flag stands for, or NULL. */
static const char *find_option(const struct cli *c)
{
	if (cli_flag_is_set(c, "--standby"))
		return "standby";
	if (cli_flag_is_set(c, "--temporary"))
		return "temporary";
	return cli_flag_is_set(c, "--accept-data-loss") ? "accept_data_loss" : NULL;
}

/* If the command takes an option, args has room for that and the local node. */
static int run_order(struct cli *c, const char **args, size_t n)
{
	const bool waits = !completes_immediately(args[0]) && !cli_flag_is_set(c, "--no-wait");
	int code = cli_load_config(c, CLI_LOAD_CONNECT);

	if (code == CLI_OK && find_option(c) != NULL) {
		if (n == 1)
			args[n++] = c->config.values.node_name;
		args[n++] = find_option(c);
	}
	if (code == CLI_OK && cli_flag_is_set(c, "--when-safe"))
		code = await_safe_removal(c, args, n);
	if (code == CLI_OK)
		code = waits ? change_and_wait(c, args, n) : submit_command(c, args, n);
	config_close(&c->config);
	return code;
}

int members_command(struct cli *c)
{
	const bool is_transfer = strcmp(c->subcommand, "transfer-leader") == 0;
	const char *args[ARGS_MAX] = {is_transfer ? "transfer_leader" : c->subcommand};
	size_t n = 1;

	for (size_t i = 0; i < c->n_args; i++)
		args[n++] = c->args[i];
	if (!cli_flag_is_set(c, "--temporary") || !cli_flag_is_set(c, "--accept-data-loss"))
		return run_order(c, args, n);
	(void)fprintf(stderr,
	              "%s: --temporary keeps the files, so it excludes --accept-data-loss\n",
	              c->program);
	return CLI_USAGE;
}

int members_bootstrap_command(struct cli *c)
{
	AUTO_BUF names = buf_with_limit(SIZE_MAX);
	const char *args[ARGS_MAX] = {"bootstrap"};
	const char *list;
	char *rest = NULL;
	size_t n = 1;

	for (size_t i = 0; (list = cli_flag_value_at(c, "--members", i)) != NULL; i++)
		buf_printf(&names, "%s,", list);
	buf_u8(&names, '\0');
	for (const char *name = strtok_r((char *)names.base, ",", &rest);
	     name != NULL && n < ARGS_MAX; name = strtok_r(NULL, ",", &rest))
		args[n++] = name;
	if (n > 1)
		return run_order(c, args, n);
	(void)fprintf(stderr, "usage: %s cluster bootstrap --members NODE,NODE...\n", c->program);
	return CLI_USAGE;
}
