#include "cmd/erlmcp/validate.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "node/cli/arguments.h"
#include "node/cli/cli.h"
#include "node/cli/fork_task.h"
#include "node/cli/start_settings.h"
#include "node/config_check.h"
#include "node/next_start.h"
#include "node/revision_check.h"

enum { CHECK_TIMEOUT_MS = 10000 };

static size_t count_errors(const json_t *problems)
{
	size_t n = 0;

	for (size_t i = 0; i < json_array_size(problems); i++)
		n += config_problem_is_error(json_array_get(problems, i));
	return n;
}

static void format_problems(const json_t *problems, struct buf *b)
{
	const json_t *problem;
	size_t i;

	json_array_foreach (problems, i, problem) {
		buf_printf(b, "%s: ", json_get_str(problem, "severity"));
		config_problem_describe(problem, b);
		buf_printf(b, "\n  -> ");
		printable_text(b, json_get_str(problem, "suggestion"));
		buf_printf(b, "\n");
	}
}

static void format_verdict(const json_t *problems, struct buf *b)
{
	const size_t errors = count_errors(problems);
	const size_t warnings = json_array_size(problems) - errors;

	buf_printf(b, "The configuration is %s: %zu error%s, %zu warning%s.\n",
	           errors == 0 ? "valid" : "invalid", errors, errors == 1 ? "" : "s", warnings,
	           warnings == 1 ? "" : "s");
}

/* The parts of sys.config and vm.args that are meant for Erlang have no effect, and need no fix. */
static void format_ignored_settings(const struct config *config, struct buf *b)
{
	for (size_t i = 0; i < config->n_diagnostics; i++) {
		const struct config_diagnostic *diagnostic = &config->diagnostics[i];

		if (diagnostic->severity != DIAGNOSTIC_NOTE || diagnostic->file == NULL)
			continue;
		buf_printf(b, "note: ");
		printable_text(b, diagnostic->text);
		buf_printf(b, "\n");
	}
}

static void format_note_on_files(const struct config *config, const json_t *problems, struct buf *b)
{
	const char *note = revision_check_note_on_files(problems, &config->values);

	if (note != NULL)
		buf_printf(b, "note: %s\n", note);
}

/* Runs in a child process, which has its own copy of the configuration. */
static void write_problems(void *arg, int fd)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	json_auto_t *problems = NULL;
	struct config *config = &((struct cli *)arg)->config;

	config->n_diagnostics = 0;
	config->n_dropped = 0;
	problems = config_check(config, false);
	if (problems == NULL)
		return;
	(void)revision_check_node(problems, &config->values, false);
	format_problems(problems, &text);
	format_note_on_files(config, problems, &text);
	(void)dprintf(fd, "%s", buf_text(&text));
}

static void write_revision_problems(void *arg, int fd)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	json_auto_t *problems = json_array();
	const struct cli *c = arg;

	revision_check_applied_servers(problems, &c->config.values);
	for (size_t i = json_array_size(problems); i-- > 0;) {
		const json_t *problem = json_array_get(problems, i);

		/* A shared secret, which no shell can lack. */
		if (json_get_bool(problem, "unresolved") && !config_problem_is_error(problem))
			(void)json_array_remove(problems, i);
	}
	format_problems(problems, &text);
	(void)dprintf(fd, "%s", buf_text(&text));
}

/* A variable or file that one server lacks costs only that server, and may come back. */
static bool prevents_restart(const json_t *problem)
{
	const bool is_about_servers =
	    strcmp(json_get_str(problem, "setting"), "mcp_servers_file") == 0;

	if (is_about_servers && json_get_bool(problem, "unresolved"))
		return false;
	return config_problem_is_error(problem);
}

static void write_restart_errors(void *arg, int fd)
{
	const struct cli *c = arg;
	json_auto_t *problems = config_check(&c->config, false);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	json_auto_t *errors = json_array();
	json_t *problem;
	size_t i;

	next_start_predict(problems, c, NEXT_START_HERE);
	json_array_foreach (problems, i, problem) {
		if (prevents_restart(problem))
			(void)json_array_append(errors, problem);
	}
	format_problems(errors, &text);
	(void)dprintf(fd, "%s", buf_text(&text));
}

/* Returns CLI_OK, CLI_CONFIG if the check has found a problem, or CLI_FAILED if it did not finish.
 */
static int print_check(struct cli *c, void (*check)(void *arg, int fd))
{
	struct fork_task task;
	int code = CLI_OK;

	(void)fflush(stdout);
	if (!fork_task_run(&task, check, c, CHECK_TIMEOUT_MS)) {
		(void)fprintf(stderr, "erlmcp: the check of the configuration did not finish; run "
		                      "`erlmcp validate`\n");
		code = CLI_FAILED;
	} else if (task.out.len > 0) {
		(void)fwrite(task.out.base, 1, task.out.len, stderr);
		code = CLI_CONFIG;
	}
	fork_task_close(&task);
	return code;
}

void validate_print_problems(struct cli *c)
{
	(void)print_check(c, write_problems);
}

void validate_print_revision_problems(struct cli *c)
{
	(void)print_check(c, write_revision_problems);
}

int validate_for_restart(struct cli *c)
{
	return print_check(c, write_restart_errors);
}

void validate_warn_if_root(void)
{
	if (geteuid() == 0)
		(void)fprintf(
		    stderr, "erlmcp: warning: do not run a node as root, because its servers then "
		            "own root's files; give its directory to an unprivileged user\n");
}

/* Only the node's own host can tell whether it has what the servers need. */
static void drop_problems_of_host(json_t *problems)
{
	for (size_t i = json_array_size(problems); i > 0; i--) {
		const json_t *problem = json_array_get(problems, i - 1);

		if (config_problem_is_error(problem) && !prevents_restart(problem))
			(void)json_array_remove(problems, i - 1);
	}
}

int run_validate(struct cli *c)
{
	const bool loaded = cli_load_config(c, CLI_LOAD_OFFLINE) == CLI_OK || c->config.bad_options;
	const bool online = cli_flag_is_set(c, "--online");
	const bool is_elsewhere = cli_flag_is_set(c, "--elsewhere");
	json_auto_t *problems = NULL;
	AUTO_BUF b = buf_with_limit(SIZE_MAX);
	uint64_t revision = 0;
	bool is_frozen = false;
	int code;

	(void)signal(SIGPIPE, SIG_IGN);
	if (loaded && online)
		start_settings_warn(c);
	problems = loaded ? config_check(&c->config, online) : NULL;
	if (problems != NULL && (online || !is_elsewhere))
		is_frozen = next_start_report_frozen(problems, &c->config.values, online);
	if (problems != NULL)
		revision = revision_check_node(problems, &c->config.values, online && !is_frozen);
	if (is_elsewhere)
		drop_problems_of_host(problems);
	else if (problems != NULL && !is_frozen)
		next_start_predict(problems, c, NEXT_START_ELSEWHERE);
	code = count_errors(problems) == 0 ? CLI_OK : CLI_CONFIG;
	if (cli_flag_is_set(c, "--json")) {
		json_write_line(&b, json_pack("{s:i, s:b, s:O?}", "version", 1, "valid",
		                              code == CLI_OK, "problems", problems));
	} else {
		format_ignored_settings(&c->config, &b);
		format_problems(problems, &b);
		format_note_on_files(&c->config, problems, &b);
		format_verdict(problems, &b);
		if (revision > 0)
			buf_printf(&b, "This includes revision %" PRIu64 ", which is in force.\n",
			           revision);
		else if (code == CLI_OK && c->config.values.mcp_servers_file[0] == '\0')
			buf_printf(&b, "No upstream file was checked. If the node has one, name it "
			               "with --config FILE.\n");
		else if (code == CLI_OK && !online &&
		         config_get_text(&c->config.values, "account_url")[0] != '\0')
			buf_printf(&b, "To check that users can connect upstreams, add --online to "
			               "`validate`.\n");
	}
	if (problems != NULL && buf_status(&b) == ST_OK) {
		(void)fwrite(b.base, 1, b.len, stdout);
	} else {
		(void)fprintf(stderr, "%s: cannot check the configuration\n", c->program);
		code = CLI_FAILED;
	}
	return code;
}
