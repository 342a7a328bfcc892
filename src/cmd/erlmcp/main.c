/* Entry point of bin/erlmcp: the subcommand table and the commands that query a running node.
 * Starting and stopping are in run.c. */
#include <stdio.h>
#include <string.h>

#include "cmd/erlmcp/main.h"
#include "cmd/erlmcp/validate.h"
#include "node/api/api_help.h"
#include "node/cli/cli.h"
#include "node/cli/help.h"
#include "node/cli/status.h"
#include "node/features.h"
#include "node/node.h"
#include "upstream/package/store.h"
#include "upstream/process/container.h"
#include "upstream/sandbox/disk_monitor.h"
#include "upstream/sandbox/sandbox.h"

enum {
	CONTROL_TIMEOUT_MS = 5000, /* even a fenced node replies within a second */
	EVAL_TIMEOUT_MS = 60000,   /* expressions may ping nodes and wait for the cluster */
};

static int relay_command(struct cli *c, const char *command, const char *const *args, size_t n,
                         int timeout_ms)
{
	int code = cli_load_config(c, CLI_LOAD_CONNECT);

	if (code == CLI_OK)
		code = cli_relay(c, command, args, n, timeout_ms);
	config_close(&c->config);
	return code;
}

static int cmd_ping(struct cli *c, int argc, char **argv)
{
	(void)argc;
	(void)argv;
	return relay_command(c, "ping", NULL, 0, CONTROL_TIMEOUT_MS) == CLI_OK ? CLI_OK
	                                                                       : CLI_FAILED;
}

static int cmd_pid(struct cli *c, int argc, char **argv)
{
	(void)argc;
	(void)argv;
	return relay_command(c, "pid", NULL, 0, CONTROL_TIMEOUT_MS);
}

static int cmd_eval(struct cli *c, int argc, char **argv)
{
	return relay_command(c, "eval", (const char *const *)argv, (size_t)argc, EVAL_TIMEOUT_MS);
}

static int cmd_rpc(struct cli *c, int argc, char **argv)
{
	return relay_command(c, "rpc", (const char *const *)argv, (size_t)argc, EVAL_TIMEOUT_MS);
}

static int cmd_status(struct cli *c, int argc, char **argv)
{
	AUTO_CONTROL_RESULT reply = {0};
	int code = cli_load_config(c, CLI_LOAD_CONNECT);
	const struct control_request request = {c->config.values.data_dir, "cluster-status", NULL,
	                                        0, CONTROL_TIMEOUT_MS};

	if (code == CLI_OK)
		code = cli_request(c, &request, &reply);
	config_close(&c->config);
	if (code != CLI_OK)
		return code;
	if (cli_has_flag(argc, argv, "--json")) {
		(void)fwrite(reply.out.base, 1, reply.out.len, stdout);
		code = cli_status_is_serving(&reply.out) ? CLI_OK : CLI_FAILED;
	} else {
		code = cli_status_print_summary(&reply.out, cli_use_color(stdout)) ? CLI_OK
		                                                                   : CLI_FAILED;
	}
	return code;
}

static int print_and_close(struct buf *b)
{
	const bool ok = buf_status(b) == ST_OK;

	if (ok)
		(void)fwrite(b->base, 1, b->len, stdout);
	else
		(void)fprintf(stderr, "erlmcp: %s\n", status_text(b->st));
	buf_close(b);
	return ok ? CLI_OK : CLI_FAILED;
}

enum { OUTPUT_MAX = 1024 * 1024 }; /* ample for the settings reference */

static int print_config_help(int argc, char **argv)
{
	struct buf b = buf_with_limit(OUTPUT_MAX);

	if (cli_has_flag(argc, argv, "--json"))
		config_help_json(&b);
	else if (cli_has_flag(argc, argv, "--markdown"))
		config_help_markdown(&b);
	else
		config_help(&b);
	return print_and_close(&b);
}

static int cmd_config(struct cli *c, int argc, char **argv)
{
	struct buf b = buf_with_limit(OUTPUT_MAX);
	int code;

	if (cli_has_flag(argc, argv, "--help"))
		return print_config_help(argc, argv);
	code = cli_load_config(c, CLI_LOAD_SHOW);
	if (code == CLI_OK) {
		if (cli_has_flag(argc, argv, "--json"))
			config_print_json(&c->config, &b);
		else
			config_print(&c->config, &b);
		code = print_and_close(&b);
		if (!cli_has_flag(argc, argv, "--json"))
			cli_print_diagnostics(c, DIAGNOSTIC_NOTE);
		if (c->config.n_errors > 0)
			code = CLI_CONFIG;
	}
	config_close(&c->config);
	return code;
}

/* List the functions in the API registry. Does not need a running node. */
static int cmd_functions(struct cli *c, int argc, char **argv)
{
	const char *names[2] = {NULL, NULL};
	size_t n = 0;
	struct buf b = buf_with_limit(OUTPUT_MAX);

	for (int i = 0; i < argc; i++) {
		if (strncmp(argv[i], "--", 2) != 0 && n < 2)
			names[n++] = argv[i];
	}
	if (cli_has_flag(argc, argv, "--markdown")) {
		api_help_markdown(&b);
	} else if (!api_help_text(names[0], names[1], &b)) {
		(void)fprintf(stderr,
		              "%s: there is no such function; `erlmcp functions` lists the "
		              "modules\n",
		              c->program);
		buf_close(&b);
		return CLI_USAGE;
	}
	return print_and_close(&b);
}

static int cmd_help(struct cli *c, int argc, char **argv);

static const char *const json_flag[] = {"--json", NULL};
static const char *const stdio_flags[] = {"--connect", "--ca-file", "--token-file", NULL};
static const char *const serve_flags[] = {"--nodes", NULL};
static const char *const functions_flags[] = {"--markdown", NULL};
static const char *const validate_flags[] = {"--json", "--online", NULL};
static const char *const config_flags[] = {"--json", "--help", "--markdown", NULL};

#define NODE_ARGS "[OPTION...] [--config FILE | -- COMMAND [ARGUMENT...]]"

static const struct cli_command commands[] = {
    {"foreground", NODE_ARGS,
     "Run the node in the foreground, logging to standard output. --config FILE lists MCP "
     "servers in the format of desktop clients; COMMAND starts a single one. --port PORT (default: "
     "8080) and --http-interface ADDRESS set where MCP is served. --state STATE selects which "
     "clients share a server: session (default), user, shared or cluster. Any setting in `erlmcp "
     "config --help` is also an option.",
     0, 0, NULL, true, run_foreground},
    {"start", NODE_ARGS,
     "Start the node in the background and wait until it is up. For the options, see `erlmcp help "
     "foreground`.",
     0, 0, NULL, true, run_start},
    {"stop", "",
     "Stop the node once its calls have finished, and wait for it to exit. Run it again to stop "
     "the "
     "node immediately.",
     0, 0, NULL, true, run_stop},
    {"restart", NODE_ARGS,
     "Stop the node if it is running, then start it with the options that it had. Options given "
     "here replace those of the same name.",
     0, 0, NULL, true, run_restart},
    {"stdio", "[--connect URLS [--ca-file FILE] [--token-file FILE] | --state STATE]",
     "Serve one MCP client on standard input and output, using the nodes at the comma-separated "
     "URLS or a temporary local node.",
     0, 3, stdio_flags, true, run_stdio},
    {"serve", "[--nodes N] " NODE_ARGS,
     "Run a temporary node, by default on loopback, and print its URL. With --nodes, run a cluster "
     "and print commands for testing failover. For the other options, see `erlmcp help "
     "foreground`.",
     0, 64, serve_flags, true, run_serve},
    {"ping", "", "Print pong and exit with code 0 if the node responds.", 0, 0, NULL, true,
     cmd_ping},
    {"pid", "", "Print the node's process ID.", 0, 0, NULL, true, cmd_pid},
    {"status", "[--json]", "Show whether the node is serving, and a cluster summary.", 0, 0,
     json_flag, true, cmd_status},
    {"eval", "EXPRESSION", "Evaluate Erlang expressions in the node.", 1, 1, NULL, false, cmd_eval},
    {"rpc", "MODULE FUNCTION [ARGS]", "Call a function; ARGS is an Erlang list.", 2, 3, NULL, false,
     cmd_rpc},
    {"config", "[--json]", "Show effective settings and their sources; --help describes all keys.",
     0, 0, config_flags, true, cmd_config},
    {"validate", "[--json] [--online]",
     "Check the settings and the files that they name, without starting anything.", 0, 0,
     validate_flags, true, run_validate},
    {"functions", "[MODULE [FUNCTION]] [--markdown]",
     "List the functions available to eval and rpc, with examples.", 0, 2, functions_flags, false,
     cmd_functions},
    {"version", "", "Print the version.", 0, 0, NULL, false, cli_cmd_version},
    {"completion", "bash|zsh", "Print a shell completion script.", 1, 1, NULL, false,
     cli_cmd_completion},
    {"man", "", "Print the manual page in roff format.", 0, 0, NULL, false, cli_cmd_man},
    {"help", "[exit-codes]", "Show this help, or list the exit codes.", 0, 1, NULL, false,
     cmd_help},
};

enum { N_COMMANDS = sizeof commands / sizeof commands[0] };

static const struct cli_exit_text exit_codes[] = {
    {CLI_OK, "success, including a requested shutdown of the node"},
    {CLI_FAILED, "eval, rpc: exception or syntax error; ping: no response;\n"
                 "     status: the node is running but not serving; start: startup failed"},
    {CLI_DOWN, "the node is not running or not responding"},
    {CLI_USAGE, "invalid command-line usage"},
    {EXIT_START, "foreground: the node could not start; see its log for the cause"},
    {EXIT_DISK, "foreground: a write or sync failed, or data on disk is corrupt"},
    {EXIT_MINORITY, "foreground: stopped itself in a minority partition\n"
                    "     (FORCE_SHUTDOWN=true, RB-008); restart it after the partition heals"},
    {EXIT_REMOVED, "foreground: the node was removed from or rejected by the cluster"},
    {CLI_CONFIG, "invalid configuration; each error gives the value, its source and a fix"},
};

static const struct cli_help pages = {
    .program = "erlmcp",
    .summary = "run and query a node of an erlmcp cluster",
    .description =
        "KEY is any setting listed by `erlmcp config --help`, with - in place of _. Environment: "
        "ERLMCP_ROOT (release directory), ERLMCP_VM_ARGS and ERLMCP_SYS_CONFIG (file paths), and "
        "the variables listed by `erlmcp config --help`.",
    .commands = commands,
    .n_commands = N_COMMANDS,
    .exit_codes = exit_codes,
    .n_exit_codes = sizeof exit_codes / sizeof exit_codes[0],
};

static int cmd_help(struct cli *c, int argc, char **argv)
{
	if (argc == 0)
		return cli_cmd_help(c, argc, argv);
	if (strcmp(argv[0], "exit-codes") == 0) {
		for (size_t i = 0; i < sizeof exit_codes / sizeof exit_codes[0]; i++)
			(void)printf("%3d  %s\n", exit_codes[i].code, exit_codes[i].text);
		return CLI_OK;
	}
	for (size_t i = 0; i < N_COMMANDS; i++) {
		if (strcmp(commands[i].name, argv[0]) == 0) {
			cli_print_command_help(commands[i].name, commands[i].args,
			                       commands[i].help);
			return CLI_OK;
		}
	}
	(void)fprintf(stderr, "erlmcp: there is no help for \"%s\"\n", argv[0]);
	return CLI_USAGE;
}

int main(int argc, char **argv)
{
	struct cli c = {.program = "erlmcp", .help = &pages};

	if (argc > 0 && strcmp(argv[0], SANDBOX_LAUNCHER) == 0)
		sandbox_launcher_main(argv);
	if (argc == 2 && strcmp(argv[0], DISK_MONITOR_PROGRAM) == 0)
		disk_monitor_main(argv[1]);
	if (argc > 0 && strcmp(argv[0], PACKAGE_STORE_HELPER) == 0)
		package_store_main(argv);
	if (argc > 5 && strcmp(argv[0], CONTAINER_REAPER) == 0)
		container_reaper_main(argv);
	node_register_features();
	return cli_main(&c, commands, N_COMMANDS, argc, argv);
}
