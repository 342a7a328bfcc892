/* Parses a command line, once, from the command table, and gives commands the result.
 *
 *     PROGRAM [SETTING...] COMMAND [SETTING | FLAG | ARGUMENT]... [-- ARGUMENT...]
 *
 * A flag is an option that the command's own row declares, spelled in full. Any other --KEY is a
 * setting, and is refused unless the configuration has that key. Both may precede the second word
 * of a command, and take their value as --name VALUE or --name=VALUE. A flag's VALUE needs the
 * second form if it starts with two dashes, so that a forgotten value never swallows the next flag.
 *
 * Words such as "-", "-1" and "-abs(1)." are arguments. So is everything after "--". */
#ifndef NODE_CLI_ARGUMENTS_H
#define NODE_CLI_ARGUMENTS_H

#include <stddef.h>

struct cli;
struct cli_command;

/* One occurrence of a flag on the command line. */
struct cli_given_flag {
	const char *name;  /* as declared, such as "--since" */
	const char *value; /* NULL if the flag takes none */
};

/* Parse the arguments of main() into c, which borrows from argv. Only c->program and c->help need
 * to be set, and the rest must be zero.
 *
 * Returns the command to run. Otherwise returns NULL after printing an error or the requested help,
 * with the exit code in *ret_code. The caller must call cli_free_arguments() in either case. */
const struct cli_command *cli_parse_arguments(struct cli *c, int argc, char **argv, int *ret_code);

/* Release what cli_parse_arguments() allocated. */
void cli_free_arguments(struct cli *c);

/* Return whether the flag was given. Here and below, name has its dashes, as in "--json". A flag
 * that the command does not declare is never given. */
bool cli_flag_is_set(const struct cli *c, const char *name);

/* Return how many times the flag was given. */
size_t cli_flag_count(const struct cli *c, const char *name);

/* Return the flag's last value, or NULL if it was not given. */
const char *cli_flag_value(const struct cli *c, const char *name);

/* Return the value of the flag's occurrence number index, from 0, or NULL if it has fewer. */
const char *cli_flag_value_at(const struct cli *c, const char *name, size_t index);

#endif
