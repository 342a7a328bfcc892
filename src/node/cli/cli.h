/* Code shared by the command-line programs: command dispatch, locating the release, loading the
 * configuration and sending requests to the running node. */
#ifndef NODE_CLI_CLI_H
#define NODE_CLI_CLI_H

#include <stddef.h>

#include "config/config.h"
#include "lib/control/server.h"
#include "node/cli/arguments.h"
#include "node/cli/command.h"

/* Exit codes of the command-line programs. */
enum cli_exit {
	CLI_OK = 0,
	/* the node rejected the request, or the expression raised an exception */
	CLI_FAILED = 1,
	CLI_DOWN = 2, /* the node is not responding */
	CLI_USAGE = 64,
	CLI_CONFIG = 78,
};

enum { CLI_OPTIONS_MAX = 128, CLI_PATH_MAX = 1024 };

struct cli_help;

/* Options and configuration for one invocation of a command-line program. */
struct cli {
	const char *program;            /* program name, such as "erlmcp" */
	const char *command;            /* first word of the command that is running */
	const char *subcommand;         /* its second word, or NULL if it has none */
	const struct cli_help *help;    /* the program's commands and exit codes */
	char root[CLI_PATH_MAX];        /* release directory, or "" if there is none */
	char *options[CLI_OPTIONS_MAX]; /* --key VALUE pairs, borrowed from argv */
	size_t n_options;
	const char *dir; /* the value of --dir, or NULL */
	const char *
	    *args; /* positional arguments, without the second word; NULL follows the last */
	size_t n_args;
	struct cli_given_flag *flags; /* in the order given; see cli_flag_value() */
	size_t n_flags;
	bool only_reports; /* from the table; a command may set it if that depends on its options */
	struct config config;
};

/* Parse the arguments of main() and run the command that they name. Returns the exit code. */
int cli_main(struct cli *c, int argc, char **argv);

/* The purpose for which the configuration is loaded, which determines how errors are handled. */
enum cli_load_mode {
	CLI_LOAD_RUN,  /* run a node: all errors are fatal and a missing cookie is generated */
	CLI_LOAD_SHOW, /* display the configuration: the caller prints validation errors */
	/* contact the running node, even if the files are broken: only invalid options are fatal,
	 * and DNS is skipped because it can block during a partition */
	CLI_LOAD_CONNECT,
	/* like CLI_LOAD_CONNECT, but never redirected to a running `erlmcp serve` */
	CLI_LOAD_OFFLINE,
	CLI_LOAD_DIAGNOSE, /* like CLI_LOAD_SHOW, but redirected (see serve_instance.h) */
};

/* Load the configuration into c->config, replacing an earlier one. Returns CLI_OK, or another exit
 * code after printing the errors to stderr. cli_main() closes it. */
int cli_load_config(struct cli *c, enum cli_load_mode mode);

/* Store the release directory in ret: ERLMCP_ROOT if it is set, otherwise the release that contains
 * the executable, or "" if there is none. */
void cli_find_root(char *ret, size_t cap);

/* Print the configuration diagnostics of min_severity or higher to stderr. */
void cli_print_diagnostics(const struct cli *c, enum config_severity min_severity);

/* Send a request to the local node over its control socket. On CLI_OK, the caller must close the
 * buffers in *ret. On failure, prints the cause to stderr and returns CLI_DOWN.
 *
 * If c->only_reports, cli_ping() comes first. So a frozen node delays the command only briefly,
 * while one that is busy with the request has the whole timeout. */
int cli_request(struct cli *c, const struct control_request *request, struct control_result *ret);

/* Ping the local node. Returns CLI_OK, or CLI_DOWN after printing why it did not answer within
 * REMOTE_SILENCE_MS. */
int cli_ping(const struct cli *c);

/* Probe the data directory from a child process. Returns false if the probe does not finish within
 * one second, in which case accessing the directory may block indefinitely. */
bool cli_disk_is_responsive(const struct cli *c);

/* Run a control command on the local node and copy its output to stdout and stderr. Returns the
 * command's exit code, or CLI_DOWN if the node is unreachable. */
int cli_relay(struct cli *c, const char *command, const char *const *args, size_t n_args,
              int timeout_ms);

#endif
