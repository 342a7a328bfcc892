/* Generates help text, the man page and shell completion from a program's command table. */
#ifndef NODE_CLI_HELP_H
#define NODE_CLI_HELP_H

#include <stddef.h>
#include <stdio.h>

#include "node/cli/cli.h"

/* An exit code and its description, for help output and the man page. */
struct cli_exit_text {
	int code;
	const char *text;
};

/* The description of a program from which its help, man page and shell completion are generated. */
struct cli_help {
	const char *program;
	const char *summary;     /* short phrase for the NAME section of the man page */
	const char *description; /* paragraph for the man page */
	const struct cli_command *commands;
	size_t n_commands;
	const struct cli_exit_text *exit_codes;
	size_t n_exit_codes;
};

/* Return the command whose name has these words, or NULL. If second is NULL, it is the earliest
 * command that starts with first. */
const struct cli_command *cli_find_command(const struct cli_help *p, const char *first,
                                           const char *second);

/* Print to stderr that there is no command with these words, and suggest a similar one. second may
 * be NULL. */
void cli_report_unknown_command(const struct cli_help *p, const char *first, const char *second);

/* Implement the `help` command: list the commands by task, describe the one that c->args names, or
 * list the exit codes. Returns CLI_OK, or CLI_USAGE for an unknown topic. */
int cli_cmd_help(struct cli *c);

/* Implement the `version` command: print the program name and version. Returns CLI_OK. */
int cli_cmd_version(struct cli *c);

/* Print the program's section 1 man page to stdout in roff format. Returns CLI_OK. */
int cli_cmd_man(struct cli *c);

/* Print the completion script for the shell named by c->args[0]. Returns CLI_OK, or CLI_USAGE if
 * the shell is neither bash nor zsh. */
int cli_cmd_completion(struct cli *c);

/* Print the synopsis, description, options and example of a command to stdout. first is the first
 * word of an existing command. If that needs a second word and words has none, list the choices. */
void cli_print_command_help(const struct cli_help *p, const char *first, size_t n_words,
                            const char *const *words);

/* Print one line for each command whose first word is first. */
void cli_print_subcommands(FILE *out, const struct cli_help *p, const char *first);

/* Print the help of cmd to stderr. */
void cli_print_usage_error(const struct cli *c, const struct cli_command *cmd);

#endif
