#include "node/feature/revisions/commands.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "erlang/net/blocking_client.h"
#include "erlang/term/term.h"
#include "gateway/revision/change.h"
#include "lib/base/arena.h"
#include "lib/base/calendar.h"
#include "lib/base/json_text.h"
#include "node/cli/help.h"
#include "node/cli/remote.h"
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

struct command {
	struct cli *cli;
	json_t *request;
	uint32_t id;
	char node[NODE_NAME_MAX];
	bool is_remote;
	struct dist_client *client; /* if is_remote */
};

/* --- Arguments ------------------------------------------------------------------------------- */

/* Takes ownership of value. Returns false if the request already has that member. */
static bool add_member(struct command *command, const char *name, json_t *value)
{
	const bool is_new = json_object_get(command->request, name) == NULL;

	return json_object_set_new(command->request, name, value) == 0 && is_new;
}

/* The node also learns of a file that cannot be parsed, so that the attempt is audited. */
static bool add_file(struct command *command, const char *part, const char *path)
{
	char error[CLI_PATH_MAX + 256];
	json_t *file = jsonc_load_file(path, error, sizeof error);

	if (file == NULL)
		(void)add_member(command, "invalid", json_text(error));
	return add_member(command, part, file == NULL ? json_false() : file);
}

static bool parse_arguments(struct command *command, int argc, char **argv)
{
	const char *action = command->cli->command;
	bool ok = true;

	for (int i = 0; ok && i < argc; i++) {
		const char *arg = argv[i];
		char *end;
		const long long number = strtoll(arg, &end, 10);

		if (strcmp(arg, "--servers") == 0 || strcmp(arg, "--rules") == 0) {
			ok = ++i < argc && add_file(command, arg + 2, argv[i]);
		} else if (strcmp(arg, "--no-servers") == 0 || strcmp(arg, "--no-rules") == 0) {
			ok = add_member(command, arg + strlen("--no-"), json_null());
		} else if (strcmp(arg, "--force") == 0 || strcmp(arg, "--json") == 0) {
			ok = add_member(command, arg + 2, json_true());
		} else if (strcmp(arg, "--allow-lockout") == 0) {
			ok = add_member(command, "allow_lockout", json_true());
		} else if (strcmp(arg, "--dry-run") == 0) {
			ok = add_member(command, "dry_run", json_true());
		} else if (strcmp(arg, "--node") == 0 && ++i < argc) {
			remote_node_name(command->cli, argv[i], command->node,
			                 sizeof command->node);
			command->is_remote = true;
		} else {
			ok = strcmp(action, "rollback") == 0 && number > 0 && *end == '\0' &&
			     add_member(command, "target", json_integer(number));
		}
	}
	return ok && (strcmp(action, "apply") != 0 ||
	              json_object_get(command->request, "servers") != NULL ||
	              json_object_get(command->request, "rules") != NULL);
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
	enum status st = ST_OK;

	(void)snprintf(id, sizeof id, "%u", command->id);
	if (cli_request(command->cli, &request, &result) != CLI_OK)
		return ST_CLOSED;
	if (result.exit_code != CLI_OK)
		st = strstr(buf_text(&result.err), "does not support") != NULL ? ST_UNSUPPORTED
		                                                               : ST_CLOSED;
	*ret = result.out;
	buf_close(&result.err);
	return st;
}

/* Replace *response with the node's. Returns ST_UNSUPPORTED if the node has an older release. */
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

/* An interruption cancels the request, whose result then tells whether that was in time. The
 * signals stay blocked, so that the result is printed. */
static void send_and_wait(const struct command *command, const char *text, json_t **response)
{
	const struct timespec interval = {.tv_nsec = POLL_MS * 1000000L};
	sigset_t signals;

	(void)sigemptyset(&signals);
	(void)sigaddset(&signals, SIGINT);
	(void)sigaddset(&signals, SIGTERM);
	(void)sigprocmask(SIG_BLOCK, &signals, NULL);
	(void)send_request(command, text, response);
	for (int i = 0; i < POLLS_MAX && json_get_bool(*response, "pending"); i++) {
		const bool interrupted = sigtimedwait(&signals, NULL, &interval) > 0;

		if (i == POLLS_BEFORE_NOTICE)
			(void)fprintf(stderr, "waiting for the members...\n");
		(void)send_request(command, interrupted ? REVISION_REQUEST_CANCEL : "", response);
	}
}

/* Send the request, wait for its result and return that. */
static json_t *execute(const struct command *command, const char *text, bool is_change)
{
	json_t *response = NULL;
	enum status st;

	if (text == NULL || strlen(text) > REQUEST_MAX)
		return failure(command, CHANGE_REJECTED, "the files exceed the limit of 1 MiB");
	/* A poll comes first, because its failure leaves no doubt that nothing has changed. */
	st = send_request(command, "", &response);
	if (st == ST_UNSUPPORTED)
		return failure(
		    command, CHANGE_UNSUPPORTED,
		    "its release has no revisions: upgrade it, or edit the nodes' files");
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

static void print_history(const json_t *history, bool as_json)
{
	const json_t *entry;
	size_t i;

	if (as_json) {
		(void)json_dumpf(history, stdout, JSON_COMPACT | JSON_ENSURE_ASCII);
		(void)printf("\n");
		return;
	}
	(void)puts(json_array_size(history) == 0
	               ? "There are no revisions: each node serves its own files."
	               : "REVISION  TIME                      CHANGED        BY");
	json_array_foreach (history, i, entry) {
		static const char *const changed[] = {"-", "servers", "rules", "servers,rules"};
		const long long number = json_get_int(entry, "number");
		const char *author = json_get_str(entry, "author");
		char time[TIMESTAMP_SIZE];

		timestamp_format(json_get_int(entry, "time_ms"), time);
		(void)printf("%-8lld  %s  %-13s  %s%s%s\n", number, time,
		             changed[(json_get_int(entry, "servers") == number) +
		                     2 * (json_get_int(entry, "rules") == number)],
		             author, author[0] == '\0' ? "" : " via ", json_get_str(entry, "via"));
	}
}

static int print_result(const struct command *command, const json_t *result, bool is_change)
{
	const unsigned long long given = (unsigned long long)json_get_int(result, "outcome");
	const size_t outcome = result == NULL || given > CHANGE_UNKNOWN ? CHANGE_UNKNOWN : given;
	const json_t *history = json_object_get(result, "history");
	const json_t *name;
	size_t i;

	if (exit_codes[outcome] != CLI_OK) {
		(void)fprintf(stderr, "%s: %s: %s\n%s", command->cli->program,
		              command->cli->command, json_get_str(result, "error"),
		              outcome == CHANGE_UNKNOWN
		                  ? "The outcome is unknown: see `erlmcp-admin history`.\n"
		              : is_change ? "Nothing was changed.\n"
		                          : "");
		return exit_codes[outcome];
	}
	(void)fputs(json_get_str(result, "report"), stdout);
	json_array_foreach (json_object_get(result, "unchecked"), i, name)
		(void)printf("warning: not checked on %s, which is unreachable or not serving\n",
		             json_string_value(name));
	if (history != NULL)
		print_history(history, json_get_bool(command->request, "json"));
	else if (outcome == CHANGE_IDENTICAL)
		(void)printf("unchanged: revision %lld has these contents\n",
		             json_get_int(result, "number"));
	else if (is_change)
		(void)printf("applied: revision %lld is in force\n",
		             json_get_int(result, "number"));
	else
		(void)printf("The change can be applied. Nothing was changed.\n");
	return CLI_OK;
}

static int submit(struct command *command)
{
	const bool is_change = strcmp(command->cli->command, "history") != 0 &&
	                       !json_get_bool(command->request, "dry_run");
	char *text = json_dumps(command->request, JSON_COMPACT);
	json_auto_t *result = NULL;
	int code;

	if (getrandom(&command->id, sizeof command->id, 0) < 0)
		command->id = (uint32_t)getpid();
	if (command->is_remote)
		command->client = remote_open_for(command->cli, command->node);
	result = execute(command, text, is_change);
	code = print_result(command, result, is_change);
	dist_client_close(command->client);
	free(text);
	return code;
}

static int run_command(struct cli *c, int argc, char **argv)
{
	const char *user = getenv(getenv("SUDO_USER") != NULL ? "SUDO_USER" : "USER");
	struct command command = {
	    .cli = c,
	    .request =
	        json_pack("{s:s, s:o}", "action", c->command, "operator",
	                  user != NULL ? json_text(user) : json_sprintf("uid %u", getuid()))};
	int code = cli_load_config(c, cli_has_flag(argc, argv, "--node") ? CLI_LOAD_OFFLINE
	                                                                 : CLI_LOAD_CONNECT);

	(void)snprintf(command.node, sizeof command.node, "%s", c->config.values.node_name);
	if (code == CLI_OK && parse_arguments(&command, argc, argv)) {
		code = submit(&command);
	} else if (code == CLI_OK) {
		const struct cli_command *entry = revision_commands;

		while (strcmp(entry->name, c->command) != 0)
			entry++;
		cli_print_usage_error(c, entry);
		code = CLI_USAGE;
	}
	json_decref(command.request);
	config_close(&c->config);
	return code;
}

static const struct cli_flag apply_flags[] = {
    {"--servers", "FILE", "The new list of upstream MCP servers."},
    {"--rules", "FILE", "The new access rules."},
    {"--no-servers", NULL, "Remove the list of servers."},
    {"--no-rules", NULL, "Remove the access rules."},
    {"--allow-lockout", NULL, "Accept that most active users lose their access."},
    {"--force", NULL, "Check only the syntax."},
    {"--dry-run", NULL, "Check and show the change without committing it."},
    {"--node", "NODE", "Contact NODE with the cookie, instead of the local node."},
    {0},
};

static const struct cli_flag history_flags[] = {
    CLI_FLAG_JSON,
    {"--node", "NODE", "Contact NODE with the cookie, instead of the local node."},
    {0},
};

static const struct cli_flag rollback_flags[] = {
    {"--force", NULL, "Check only the syntax."},
    {"--dry-run", NULL, "Check and show the change without committing it."},
    {"--node", "NODE", "Contact NODE with the cookie, instead of the local node."},
    {0},
};

const struct cli_command revision_commands[] = {
    {.name = "apply",
     .group = CLI_GROUP_SERVERS,
     .args = "[--servers FILE] [--rules FILE] [OPTION...]",
     .summary = "Change the cluster's servers or access rules",
     .details =
         "Checks either or both files on every reachable member, and commits them as the next "
         "revision. Exits with 1 if rejected, 2 without a node or quorum, 3 before the upgrade is "
         "complete, 4 if the outcome is unknown, and 5 if another change came first.",
     .example = "--servers servers.json --rules rules.json --dry-run",
     .max_args = 3,
     .flags = apply_flags,
     .run = run_command},
    {.name = "history",
     .group = CLI_GROUP_SERVERS,
     .args = "[--json] [--node NODE]",
     .summary = "List the recent revisions of the servers and rules",
     .max_args = 1,
     .flags = history_flags,
     .run = run_command},
    {.name = "rollback",
     .group = CLI_GROUP_SERVERS,
     .args = "[REVISION] [OPTION...]",
     .summary = "Apply an earlier revision",
     .details = "The default is the previous one. The exit codes are those of `apply`.",
     .example = "7 --dry-run",
     .max_args = 2,
     .flags = rollback_flags,
     .run = run_command},
    {0},
};
