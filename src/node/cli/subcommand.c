#include "node/cli/subcommand.h"

#include <stdio.h>
#include <string.h>

#include "node/cli/cli.h"
#include "node/cli/help.h"

static bool belongs_to_command(const struct cli *c, const struct cli_subcommand *sub)
{
	return strcmp(sub->parent, c->command) == 0;
}

static const struct cli_subcommand *find_subcommand(const struct cli *c, const char *name)
{
	for (const struct cli_subcommand *sub = c->help->subcommands; sub->name != NULL; sub++) {
		if (belongs_to_command(c, sub) && strcmp(sub->name, name) == 0)
			return sub;
	}
	return NULL;
}

/* Print the usage of the named subcommand, or of all subcommands if name is NULL or unknown. */
static void print_usage(const struct cli *c, const char *name)
{
	const struct cli_subcommand *known = name == NULL ? NULL : find_subcommand(c, name);

	if (known != NULL)
		(void)fprintf(stderr, "usage:\n");
	else if (name != NULL)
		(void)fprintf(stderr, "%s: unknown command \"%s %s\"; available commands:\n",
		              c->program, c->command, name);
	else
		(void)fprintf(stderr, "%s: \"%s\" needs a command:\n", c->program, c->command);
	for (const struct cli_subcommand *sub = c->help->subcommands; sub->name != NULL; sub++) {
		if (belongs_to_command(c, sub) && (known == NULL || sub == known))
			(void)fprintf(stderr, "  %s %s %s %s\n", c->program, sub->parent, sub->name,
			              sub->args);
	}
}

/* Handle `COMMAND [SUBCOMMAND] --help`. --help alone lists all subcommands. */
static void print_help(const struct cli *c, int argc, char **argv)
{
	for (const struct cli_subcommand *sub = c->help->subcommands; sub->name != NULL; sub++) {
		char heading[64];

		(void)snprintf(heading, sizeof heading, "%s %s", sub->parent, sub->name);
		if (belongs_to_command(c, sub) &&
		    (argc == 1 || cli_has_flag(argc, argv, sub->name)))
			cli_print_command_help(heading, sub->args, sub->help);
	}
}

int cli_run_subcommand(struct cli *c, int argc, char **argv)
{
	const struct cli_subcommand *sub;
	int n_args = -1; /* the subcommand name is not counted */

	if (cli_has_flag(argc, argv, "--help")) {
		print_help(c, argc, argv);
		return CLI_OK;
	}
	/* Move the subcommand name to argv[0], since flags may precede it. */
	for (int i = 0; i < argc; i++) {
		char *arg = argv[i];

		if (strncmp(arg, "--", 2) == 0)
			continue;
		if (++n_args == 0) {
			argv[i] = argv[0];
			argv[0] = arg;
		}
	}
	sub = n_args < 0 ? NULL : find_subcommand(c, argv[0]);
	if (sub != NULL && n_args >= sub->min_args && n_args <= sub->max_args)
		return sub->run(c, argc, argv);
	print_usage(c, n_args < 0 ? NULL : argv[0]);
	return CLI_USAGE;
}
