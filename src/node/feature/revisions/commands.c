#include "node/feature/revisions/commands.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <termios.h>
#include <unistd.h>

#include "erlang/net/blocking_client.h"
#include "erlang/term/term.h"
#include "gateway/revision/change.h"
#include "gateway/revision/checks.h"
#include "lib/base/arena.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "node/cli/help.h"
#include "node/cli/remote.h"
#include "node/cli/survey.h"
#include "node/feature/revisions/display.h"
#include "upstream/config/pins.h"
#include "upstream/provider/jsonc.h"

enum {
	REQUEST_TIMEOUT_MS = 15000,
	POLL_MS = 100,
	POLLS_MAX = (REVISION_CHANGE_TIMEOUT_S + 60) * 1000 / POLL_MS,
	POLLS_BEFORE_NOTICE = 50,
	REQUEST_MAX = CONTROL_REQUEST_MAX - 1024,
};

static const int exit_codes[] = {[CHANGE_APPLIED] = CLI_OK,      [CHANGE_IDENTICAL] = CLI_OK,
                                 [CHANGE_REJECTED] = CLI_FAILED, [CHANGE_UNAVAILABLE] = CLI_DOWN,
                                 [CHANGE_UNSUPPORTED] = 3,       [CHANGE_UNKNOWN] = 4,
                                 [CHANGE_CONFLICT] = 5};

/* The exit codes of diff(1). */
enum { DIFF_SAME, DIFF_DIFFERENT, DIFF_TROUBLE };

struct command {
	struct cli *cli;
	json_t *request;
	uint32_t id;
	char node[NODE_NAME_MAX];
	bool has_read_stdin;
	bool asks; /* for confirmation */
	bool is_remote;
	struct dist_client *client; /* if is_remote */
};

static bool is_action(const struct command *command, const char *name)
{
	return strcmp(command->cli->command, name) == 0;
}

static bool only_reports(const struct command *command)
{
	return !is_action(command, "apply") && !is_action(command, "rollback");
}

/* --- Arguments ------------------------------------------------------------------------------- */

/* Takes ownership of value. Returns false if the request already has that member. */
static bool add_member(struct command *command, const char *name, json_t *value)
{
	const bool is_new = json_object_get(command->request, name) == NULL;

	return json_object_set_new(command->request, name, value) == 0 && is_new;
}

/* Returns false, with a message in text (cap bytes), if the file is too large for a revision. */
static bool check_size(enum revision_part part, json_t *file, const char *name, char *text,
                       size_t cap)
{
	json_auto_t *stored = json_copy(file);
	AUTO_ERROR error = {0};
	char *cause;

	(void)json_object_del(stored, BASE_REVISION_KEY);
	if (revision_check_size(part, stored, &error) == ST_OK)
		return true;
	cause = error_text(&error, ERROR_FOR_OPERATOR);
	(void)snprintf(text, cap, "%s: %s", name, cause);
	free(cause);
	return false;
}

/* The node also learns of a file that cannot be parsed, so that the attempt is audited. */
static bool add_file(struct command *command, const char *part, const char *path)
{
	const bool is_rules = strcmp(part, "rules") == 0;
	const bool is_stdin = strcmp(path, "-") == 0;
	const char *name = is_stdin ? "standard input" : path;
	char error[CLI_PATH_MAX + 256];
	json_auto_t *file = NULL;
	bool is_loaded;

	if (is_stdin && command->has_read_stdin) {
		(void)fprintf(stderr, "%s: %s: only one file can come from standard input\n",
		              command->cli->program, command->cli->command);
		return false;
	}
	if (is_stdin) {
		command->has_read_stdin = true;
		file = jsonc_load_stream(STDIN_FILENO, name, error, sizeof error);
	} else {
		file = jsonc_load_file(path, error, sizeof error);
	}
	/* Rules must not open files: their author may have no other access to this host. */
	is_loaded =
	    file != NULL && (is_rules || pins_resolve_files(file, name, error, sizeof error));
	is_loaded = is_loaded && check_size(is_rules ? REVISION_RULES : REVISION_SERVERS, file,
	                                    name, error, sizeof error);
	if (!is_loaded)
		(void)add_member(command, "invalid", json_text(error));
	(void)add_member(command, is_rules ? "rules_path" : "servers_path", json_text(name));
	return add_member(command, part, is_loaded ? json_incref(file) : json_false());
}

static bool add_revision(struct command *command, const char *name, const char *text, int min)
{
	char *end;
	const long long number = strtoll(text, &end, 10);

	return end != text && *end == '\0' && number >= min &&
	       add_member(command, name, json_integer(number));
}

static bool add_operand(struct command *command, const char *text)
{
	const bool is_second =
	    is_action(command, "diff") && json_object_get(command->request, "target") != NULL;
	const bool takes_revision = !is_action(command, "apply");
	const bool takes_files = is_action(command, "apply") || is_action(command, "diff");

	if (takes_revision && add_revision(command, is_second ? "other" : "target", text, 1))
		return true;
	(void)fprintf(stderr, "%s: %s: unexpected argument \"%s\"", command->cli->program,
	              command->cli->command, text);
	if (takes_files && text[0] != '-')
		(void)fprintf(stderr, "; for a file, write --servers %s or --rules %s", text, text);
	(void)fprintf(stderr, "\n");
	return false;
}

/* What an option puts in the request. */
enum member_value { MEMBER_TRUE, MEMBER_NULL, MEMBER_TEXT, MEMBER_REVISION, MEMBER_PART };

static const struct option_member {
	const char *option;
	const char *member;
	enum member_value value;
} option_members[] = {
    {"--allow-lockout", "allow_lockout", MEMBER_TRUE},
    {"--check-all", "check_all", MEMBER_TRUE},
    {"--dry-run", "dry_run", MEMBER_TRUE},
    {"--force", "force", MEMBER_TRUE},
    {"--if-revision", "if_revision", MEMBER_REVISION},
    {"--json", "json", MEMBER_TRUE},
    {"--message", "message", MEMBER_TEXT},
    {"--no-base", "no_base", MEMBER_TRUE},
    {"--no-servers", "servers", MEMBER_NULL},
    {"--no-rules", "rules", MEMBER_NULL},
    {"--reveal", "reveal", MEMBER_TRUE},
    {"--servers", "servers", MEMBER_PART},
    {"--rules", "rules", MEMBER_PART},
};

static bool add_option(struct command *command, const struct option_member *entry)
{
	const char *text = cli_flag_value(command->cli, entry->option);

	switch (entry->value) {
	case MEMBER_NULL:
		return add_member(command, entry->member, json_null());
	case MEMBER_TEXT:
		return add_member(command, entry->member, json_text(text));
	case MEMBER_REVISION:
		return add_revision(command, entry->member, text, 0);
	case MEMBER_PART:
		if (text != NULL) /* `show` and `rollback` only select the part */
			return add_file(command, entry->member, text);
		break;
	case MEMBER_TRUE:
		break;
	}
	return add_member(command, entry->member, json_true());
}

static bool build_request(struct command *command)
{
	const struct cli *c = command->cli;
	bool ok = true;

	for (size_t i = 0; ok && i < c->n_args; i++)
		ok = add_operand(command, c->args[i]);
	for (size_t i = 0; ok && i < ARRAY_LEN(option_members); i++) {
		const size_t count = cli_flag_count(c, option_members[i].option);

		ok = count == 0 || (count == 1 && add_option(command, &option_members[i]));
	}
	if (json_object_get(command->request, "servers") != NULL ||
	    json_object_get(command->request, "rules") != NULL) {
		if (is_action(command, "rollback"))
			(void)json_object_set_new(command->request, "action",
			                          json_string(REVISION_PARTIAL_ROLLBACK));
		return ok && json_object_get(command->request, "other") == NULL;
	}
	return ok && !is_action(command, "apply");
}

/* --- Requests -------------------------------------------------------------------------------- */

static enum status send_remote(const struct command *command, const char *text, struct buf *ret)
{
	const struct term *args[2];
	const struct remote_call call = {command->node,     "erlmcp_config", "request", args, 2,
	                                 REQUEST_TIMEOUT_MS};
	enum status st = ST_NOMEM;
	AUTO_ARENA arena = arena_with_limit(CONTROL_REPLY_MAX);

	args[0] = term_int(&arena, command->id);
	args[1] = term_binary(&arena, text, strlen(text));
	if (!arena.failed && command->client != NULL)
		st = remote_call_text(command->client, &call, ret);
	return st;
}

static enum status send_local(const struct command *command, const char *text, struct buf *ret)
{
	char id[16];
	const struct control_request request = {command->cli->config.values.data_dir, "revisions",
	                                        (const char *const[]){id, text}, 2,
	                                        REQUEST_TIMEOUT_MS};
	struct control_result result;

	(void)snprintf(id, sizeof id, "%u", command->id);
	if (cli_request(command->cli, &request, &result) != CLI_OK)
		return ST_CLOSED;
	*ret = result.out;
	buf_close(&result.err);
	return result.exit_code == CLI_OK ? ST_OK : ST_CLOSED;
}

/* Replace *response with the node's. */
static enum status send_request(const struct command *command, const char *text, json_t **response)
{
	AUTO_BUF b = buf_with_limit(CONTROL_REPLY_MAX);
	enum status st =
	    command->is_remote ? send_remote(command, text, &b) : send_local(command, text, &b);

	json_decref(*response);
	*response = st == ST_OK ? json_parse(buf_view(&b)) : NULL;
	return st;
}

static json_t *failure(const struct command *command, enum revision_change_outcome outcome,
                       const char *cause)
{
	return json_pack("{s:i, s:o}", "outcome", (int)outcome, "error",
	                 json_sprintf("%s: %s", command->node, cause));
}

static void print_progress(const char *progress)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	printable_text(&text, progress);
	(void)fprintf(stderr, "waiting for the members: %s\n", buf_text(&text));
}

/* An interruption cancels the request, whose result then tells whether that was in time. The
 * signals stay blocked, so that the result is printed. */
static void send_and_wait(const struct command *command, const char *text, json_t **response)
{
	const struct timespec interval = {.tv_nsec = POLL_MS * 1000000L};
	char shown[REVISION_PROGRESS_MAX] = "";
	sigset_t signals;

	(void)sigemptyset(&signals);
	(void)sigaddset(&signals, SIGINT);
	(void)sigaddset(&signals, SIGTERM);
	(void)sigprocmask(SIG_BLOCK, &signals, NULL);
	(void)send_request(command, text, response);
	for (int i = 0; i < POLLS_MAX && json_get_bool(*response, "pending"); i++) {
		const bool interrupted = sigtimedwait(&signals, NULL, &interval) > 0;
		const char *progress = json_get_str(*response, "progress");
		const bool is_new = progress[0] != '\0' && strcmp(progress, shown) != 0;

		if (i >= POLLS_BEFORE_NOTICE && is_new) {
			(void)snprintf(shown, sizeof shown, "%s", progress);
			print_progress(shown);
		} else if (i == POLLS_BEFORE_NOTICE) {
			(void)fprintf(stderr, "waiting for the members...\n");
		}
		(void)send_request(command, interrupted ? REVISION_REQUEST_CANCEL : "", response);
	}
}

/* Send the request, wait for its result and return that. */
static json_t *execute(const struct command *command, const char *text, bool is_change)
{
	json_t *response = NULL;
	enum status st = ST_CLOSED;

	if (text == NULL || strlen(text) > REQUEST_MAX)
		return failure(command, CHANGE_REJECTED, "the request exceeds the limit of 4 MiB");
	/* A poll comes first, because its failure leaves no doubt that nothing has changed. */
	if (command->is_remote || !only_reports(command) || survey_local_responds(command->cli))
		st = send_request(command, "", &response);
	if (st != ST_OK)
		return failure(command, CHANGE_UNAVAILABLE,
		               command->is_remote
		                   ? "no response: check the name, the cookie and that it runs"
		                   : "no response: try again, or select another with --node");
	send_and_wait(command, text, &response);
	if (json_object_get(response, "outcome") != NULL)
		return response;
	json_decref(response);
	return failure(command, is_change ? CHANGE_UNKNOWN : CHANGE_UNAVAILABLE,
	               "it stopped responding");
}

/* --- Output ---------------------------------------------------------------------------------- */

static void print_report(const json_t *result)
{
	const json_t *name;
	size_t i;

	revisions_print_report(result);
	json_array_foreach (json_object_get(result, "unchecked"), i, name)
		(void)printf("warning: not checked on %s, which is unreachable or not serving\n",
		             json_string_value(name));
}

static const char *describe_effect_of_failure(size_t outcome, bool is_change)
{
	if (outcome == CHANGE_UNKNOWN)
		return "The outcome is unknown: see `erlmcp-admin history`.\n";
	return is_change ? "Nothing was changed.\n" : "";
}

static int print_result(const struct command *command, const json_t *result, bool is_change)
{
	const unsigned long long given = (unsigned long long)json_get_int(result, "outcome");
	const size_t outcome = result == NULL || given > CHANGE_UNKNOWN ? CHANGE_UNKNOWN : given;
	const json_t *history = json_object_get(result, "history");

	if (exit_codes[outcome] == CLI_OK || outcome == CHANGE_UNKNOWN)
		print_report(result);
	if (exit_codes[outcome] != CLI_OK) {
		AUTO_BUF error = buf_with_limit(SIZE_MAX);

		printable_text(&error, json_get_str(result, "error"));
		(void)fprintf(stderr, "%s: %s: %s\n%s%s", command->cli->program,
		              command->cli->command, buf_text(&error),
		              json_get_str(result, "missed"),
		              describe_effect_of_failure(outcome, is_change));
		return exit_codes[outcome];
	}
	if (history != NULL)
		revisions_print_history(history, json_get_bool(command->request, "json"));
	else if (outcome == CHANGE_IDENTICAL)
		(void)printf("unchanged: revision %lld has these contents\n",
		             json_get_int(result, "number"));
	else if (is_change)
		(void)printf("applied: revision %lld is in force\n",
		             json_get_int(result, "number"));
	else
		(void)printf("The change can be applied. Nothing was changed.\nTo commit exactly "
		             "this, replace --dry-run with --if-revision %lld.\n",
		             json_get_int(result, "number"));
	return CLI_OK;
}

/* --- Commands -------------------------------------------------------------------------------- */

/* Each request has its own connection, which would not survive a long wait for confirmation. */
static json_t *submit(struct command *command, bool is_change)
{
	char *text = json_dumps(command->request, JSON_COMPACT);
	json_t *result;

	if (getrandom(&command->id, sizeof command->id, 0) < 0)
		command->id = (uint32_t)getpid();
	if (command->is_remote)
		command->client = remote_open_for(command->cli, command->node);
	/* A change is worth a longer wait, because giving up leaves its outcome unknown. */
	if (command->client != NULL && only_reports(command))
		dist_client_limit_silence(command->client, REMOTE_SILENCE_MS);
	result = execute(command, text, is_change);
	dist_client_close(command->client);
	free(text);
	return result;
}

static bool has_outcome(const json_t *result, enum revision_change_outcome outcome)
{
	return result != NULL && json_get_int(result, "outcome") == outcome;
}

static bool ask_for_confirmation(void)
{
	char answer[16];

	/* What was typed before the change appeared is not an answer. */
	(void)tcflush(STDIN_FILENO, TCIFLUSH);
	(void)printf("Commit this change? [y/N] ");
	(void)fflush(stdout);
	return fgets(answer, sizeof answer, stdin) != NULL &&
	       (strcasecmp(answer, "y\n") == 0 || strcasecmp(answer, "yes\n") == 0);
}

/* Show a dry run, and commit the same documents on the condition that its base is still in force.
 */
static int confirm_and_commit(struct command *command)
{
	json_auto_t *preview = NULL;
	json_auto_t *result = NULL;
	json_t *request = command->request;
	sigset_t signals;

	if (!add_member(command, "dry_run", json_true()))
		return CLI_FAILED;
	(void)sigprocmask(SIG_SETMASK, NULL, &signals);
	preview = submit(command, false);
	if (!has_outcome(preview, CHANGE_APPLIED))
		return print_result(command, preview, true);
	(void)sigprocmask(SIG_SETMASK, &signals, NULL);
	print_report(preview);
	if (!ask_for_confirmation() ||
	    json_object_set(request, "if_revision", json_object_get(preview, "number")) != 0 ||
	    json_object_set(request, "if_fingerprint", json_object_get(preview, "fingerprint")) !=
	        0) {
		(void)printf("Nothing was changed.\n");
		return CLI_FAILED;
	}
	(void)json_object_del(request, "dry_run");
	result = submit(command, true);
	if (json_is_str(json_object_get(result, "report"), json_get_str(preview, "report")))
		(void)json_object_del(result, "report");
	return print_result(command, result, true);
}

static int print_diff(const struct command *command, const json_t *result)
{
	if (!has_outcome(result, CHANGE_IDENTICAL)) {
		(void)print_result(command, result, false);
		return DIFF_TROUBLE;
	}
	(void)fputs(json_get_str(result, "report"), stdout);
	return json_get_str(result, "report")[0] == '\0' ? DIFF_SAME : DIFF_DIFFERENT;
}

static int print_shown(const struct command *command, const json_t *result)
{
	const int code = revisions_print_parts(result);

	if (fflush(stdout) == 0 && !ferror(stdout))
		return code;
	(void)fprintf(stderr, "%s: show: cannot write the output: %s\n", command->cli->program,
	              strerror(errno));
	return CLI_FAILED;
}

static int run_request(struct command *command)
{
	const bool is_change =
	    !only_reports(command) && !json_get_bool(command->request, "dry_run");
	json_auto_t *result = NULL;

	command->asks = is_change && !cli_flag_is_set(command->cli, "--yes") &&
	                isatty(STDIN_FILENO) != 0 && isatty(STDOUT_FILENO) != 0;
	if (command->asks)
		return confirm_and_commit(command);
	result = submit(command, is_change);
	if (is_action(command, "diff"))
		return print_diff(command, result);
	if (is_action(command, "show") && has_outcome(result, CHANGE_IDENTICAL))
		return print_shown(command, result);
	return print_result(command, result, is_change);
}

/* Load the configuration and select the node. Returns an exit code. */
static int select_node(struct command *command)
{
	struct cli *c = command->cli;
	const char *node = cli_flag_value(c, "--node");
	const int code = cli_load_config(c, node != NULL ? CLI_LOAD_OFFLINE : CLI_LOAD_CONNECT);

	command->is_remote = node != NULL;
	if (command->is_remote)
		remote_node_name(c, node, command->node, sizeof command->node);
	else
		(void)snprintf(command->node, sizeof command->node, "%s",
		               c->config.values.node_name);
	return code;
}

static int run_command(struct cli *c)
{
	const char *user = getenv(getenv("SUDO_USER") != NULL ? "SUDO_USER" : "USER");
	struct command command = {
	    .cli = c,
	    .request =
	        json_pack("{s:s, s:o}", "action", c->command, "operator",
	                  user != NULL ? json_text(user) : json_sprintf("uid %u", getuid()))};
	int code = select_node(&command);

	if (code == CLI_OK && build_request(&command)) {
		code = run_request(&command);
	} else if (code == CLI_OK) {
		const struct cli_command *entry = revision_commands;

		while (strcmp(entry->name, c->command) != 0)
			entry++;
		cli_print_usage_error(c, entry);
		code = CLI_USAGE;
	}
	json_decref(command.request);
	return code;
}

static const struct cli_flag apply_flags[] = {
    {"--servers", "FILE", "The new upstream MCP servers; - is standard input."},
    {"--rules", "FILE", "The new access rules; - is standard input."},
    {"--no-servers", NULL, "Remove the list of servers."},
    {"--no-rules", NULL, "Remove the access rules."},
    {"--allow-lockout", NULL, "Accept that most active users lose their access."},
    {"--check-all", NULL, "Also check what is unchanged, as after an installation."},
    {"--force", NULL, "Check only the syntax."},
    {"--dry-run", NULL, "Check and show the change without committing it."},
    {"--message", "TEXT", "Record why, in the history and the audit log."},
    {"--yes", NULL, "Do not ask for confirmation on a terminal."},
    {"--if-revision", "N", "Commit only if revision N is in force; 0 means none."},
    {"--node", "NODE", "Contact NODE with the cookie, instead of the local node."},
    {0},
};

static const struct cli_flag history_flags[] = {
    CLI_FLAG_JSON,
    {"--node", "NODE", "Contact NODE with the cookie, instead of the local node."},
    {0},
};

static const struct cli_flag rollback_flags[] = {
    {"--servers", NULL, "Restore only the servers."},
    {"--rules", NULL, "Restore only the access rules."},
    {"--force", NULL, "Check only the syntax."},
    {"--dry-run", NULL, "Check and show the change without committing it."},
    {"--message", "TEXT", "Record why, in the history and the audit log."},
    {"--yes", NULL, "Do not ask for confirmation on a terminal."},
    {"--if-revision", "N", "Commit only if revision N is in force; 0 means none."},
    {"--node", "NODE", "Contact NODE with the cookie, instead of the local node."},
    {0},
};

static const struct cli_flag show_flags[] = {
    {"--servers", NULL, "Print only the servers, as a file for `apply`."},
    {"--rules", NULL, "Print only the access rules, as a file for `apply`."},
    {"--no-base", NULL, "Omit the base revision, as for a file in version control."},
    {"--reveal", NULL, "Print the literal values instead of masks. This is audited."},
    {"--node", "NODE", "Contact NODE with the cookie, instead of the local node."},
    {0},
};

static const struct cli_flag diff_flags[] = {
    {"--servers", "FILE", "Compare the servers with FILE; - is standard input."},
    {"--rules", "FILE", "Compare the rules with FILE; - is standard input."},
    {"--node", "NODE", "Contact NODE with the cookie, instead of the local node."},
    {0},
};

const struct cli_command revision_commands[] = {
    {.name = "show",
     .group = CLI_GROUP_SERVERS,
     .args = "[REVISION] [--servers] [--rules] [OPTION...]",
     .summary = "Print the servers and rules, with secrets masked",
     .details = "The default is the revision in force. In `apply`, a mask keeps the secret in "
                "force, unless the edit could send it elsewhere, as a new URL, command, argument, "
                "variable or sandbox grant could.",
     .example = "--rules",
     .max_args = 1,
     .flags = show_flags,
     .run = run_command},
    {.name = "diff",
     .group = CLI_GROUP_SERVERS,
     .args = "[REVISION [REVISION]] [OPTION...]",
     .summary = "Compare revisions or files of servers and rules",
     .details =
         "Compares the revision in force with the given files, by default the node's own. With "
         "REVISION, compares that with the files or a second revision, by default the one in "
         "force. Exits with 0 if they are equal, 1 if they differ, and 2 or more on errors.",
     .example = "--rules rules.json",
     .max_args = 2,
     .flags = diff_flags,
     .run = run_command},
    {.name = "apply",
     .group = CLI_GROUP_SERVERS,
     .args = "[--servers FILE] [--rules FILE] [OPTION...]",
     .summary = "Change the cluster's servers or access rules",
     .details = "Checks either or both files on every reachable member, prints what changes, and "
                "commits the next "
                "revision. On a terminal, it asks first. Exits with 1 if rejected or declined, 2 "
                "without a node or quorum, 3 before the upgrade is "
                "complete, 4 if the outcome is unknown, and 5 if another change came first.",
     .example = "--servers servers.json --rules rules.json --dry-run",
     .max_args = 2, /* so that add_operand() can explain how to name the files */
     .flags = apply_flags,
     .run = run_command},
    {.name = "history",
     .group = CLI_GROUP_SERVERS,
     .args = "[--json] [--node NODE]",
     .summary = "List the recent revisions of the servers and rules",
     .flags = history_flags,
     .run = run_command},
    {.name = "rollback",
     .group = CLI_GROUP_SERVERS,
     .args = "[REVISION] [OPTION...]",
     .summary = "Apply an earlier revision",
     .details = "The default undoes the latest change of what is restored, but after a rollback, "
                "REVISION is required. The exit codes are those of `apply`.",
     .example = "7 --dry-run",
     .max_args = 1,
     .flags = rollback_flags,
     .run = run_command},
    {0},
};
