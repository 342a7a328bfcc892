/* Commands of two words, such as `cluster join`. */
#ifndef NODE_CLI_SUBCOMMAND_H
#define NODE_CLI_SUBCOMMAND_H

struct cli;

/* An entry in a table that drives both dispatch and help output. A zero entry ends the table. */
struct cli_subcommand {
	const char *parent; /* a command whose handler is cli_run_subcommand() */
	const char *name;
	const char *args; /* argument synopsis for help, or "" */
	const char *help;
	int min_args; /* number of positional arguments */
	int max_args;
	int (*run)(struct cli *c, int argc, char **argv); /* argv[0] is the name */
};

/* Run the subcommand of c->command that argv names, and return its exit code. Prints the usage and
 * returns CLI_USAGE if there is none or its arguments do not fit. */
int cli_run_subcommand(struct cli *c, int argc, char **argv);

#endif
