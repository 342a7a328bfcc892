/* Generates help text, the man page and shell completion from a program's command table. */
#ifndef NODE_CLI_HELP_H
#define NODE_CLI_HELP_H

#include <stdbool.h>
#include <stddef.h>

#include "node/cli/cli.h"
#include "node/cli/subcommand.h"

/* An exit code and its description, for help output and the man page. */
struct cli_exit_text {
	int code;
	const char *text;
};

/* The description of a program from which its help, man page and shell completion are generated. */
struct cli_help {
	const char *program;
	const char *summary;     /* short phrase for the NAME section of the man page */
	const char *description; /* paragraph for help output and the man page */
	const struct cli_command *commands;
	size_t n_commands;
	const struct cli_subcommand *subcommands; /* NULL if there are none */
	const struct cli_exit_text *exit_codes;
	size_t n_exit_codes;
};

/* Implement the `help` command: print all commands and exit codes, wrapped to 80 columns. Returns
 * CLI_OK. */
int cli_cmd_help(struct cli *c, int argc, char **argv);

/* Implement the `version` command: print the program name and version. Returns CLI_OK. */
int cli_cmd_version(struct cli *c, int argc, char **argv);

/* Print the program's section 1 man page to stdout in roff format. Returns CLI_OK. */
int cli_cmd_man(struct cli *c, int argc, char **argv);

/* Print the completion script for the shell named by argv[0]. Returns CLI_OK, or CLI_USAGE if the
 * shell is neither bash nor zsh. */
int cli_cmd_completion(struct cli *c, int argc, char **argv);

/* Print the synopsis and description of one command to stdout. The description is word-wrapped,
 * with whitespace collapsed. */
void cli_print_command_help(const char *name, const char *args, const char *help);

/* Print the synopsis and word-wrapped description of cmd to stderr. */
void cli_print_usage_error(const struct cli *c, const struct cli_command *cmd);

#endif
