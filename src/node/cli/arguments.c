#include "node/cli/arguments.h"

#include <assert.h>
#include <ctype.h>
#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "config/options.h"
#include "lib/base/alloc.h"
#include "lib/base/spelling.h"
#include "node/cli/cli.h"
#include "node/cli/help.h"
#include "node/cli/options.h"

enum { FLAGS_MAX = 32 }; /* that one command declares */

/* A command's flags in the form that getopt_long() needs. */
struct getopt_table {
	struct option options[FLAGS_MAX + 1]; /* in the order of the command's flags */
	char letters[2 * FLAGS_MAX + 3];
};

size_t cli_flag_count(const struct cli *c, const char *name)
{
	size_t n = 0;

	for (size_t i = 0; i < c->n_flags; i++)
		n += strcmp(c->flags[i].name, name) == 0;
	return n;
}

bool cli_flag_is_set(const struct cli *c, const char *name)
{
	return cli_flag_count(c, name) > 0;
}

const char *cli_flag_value_at(const struct cli *c, const char *name, size_t index)
{
	for (size_t i = 0; i < c->n_flags; i++) {
		if (strcmp(c->flags[i].name, name) != 0)
			continue;
		if (index == 0)
			return c->flags[i].value;
		index--;
	}
	return NULL;
}

const char *cli_flag_value(const struct cli *c, const char *name)
{
	const size_t n = cli_flag_count(c, name);

	return n == 0 ? NULL : cli_flag_value_at(c, name, n - 1);
}

/* --- Words ----------------------------------------------------------------------------------- */

static bool is_long_option(const char *word)
{
	return strncmp(word, "--", 2) == 0 && word[2] != '\0';
}

static bool is_short_option(const char *word)
{
	return word[0] == '-' && isalpha((unsigned char)word[1]) && word[2] == '\0';
}

/* Return whether word is name or name=VALUE. */
static bool spells(const char *word, const char *name)
{
	const size_t len = is_long_option(word) ? strcspn(word, "=") : strlen(word);

	return len == strlen(name) && strncmp(word, name, len) == 0;
}

/* Return the first flag that word spells among the commands that start with c->command, or NULL.
 * *ret_owner is the command that declares it. */
static const struct cli_flag *find_sibling_flag(const struct cli *c, const char *word,
                                                const struct cli_command **ret_owner)
{
	for (size_t i = 0; i < c->help->n_commands; i++) {
		const struct cli_command *cmd = &c->help->commands[i];

		if (cmd->flags == NULL || !cli_command_starts_with(cmd, c->command))
			continue;
		*ret_owner = cmd;
		for (const struct cli_flag *flag = cmd->flags; flag->name != NULL; flag++) {
			if (spells(word, flag->name))
				return flag;
		}
	}
	return NULL;
}

/* Collect the setting at argv[0]. Returns the number of words that it has, or 0 after printing an
 * error. Loading the configuration reports a missing value. */
static int add_setting(struct cli *c, int argc, char **argv)
{
	const int n = strchr(argv[0], '=') != NULL || argc == 1 ? 1 : 2;

	if (c->n_options + (size_t)n > CLI_OPTIONS_MAX) {
		(void)fprintf(stderr, "%s: too many options; put settings in erlmcp.env\n",
		              c->program);
		return 0;
	}
	for (int i = 0; i < n; i++)
		c->options[c->n_options++] = argv[i];
	return n;
}

/* --- Refusals -------------------------------------------------------------------------------- */

/* Return the command's own flag that is closest to name, or NULL. Neither has leading dashes. */
static const char *find_nearest_flag(const struct cli_command *cmd, const char *name)
{
	struct spelling_search search = spelling_search_for(name);
	const char *nearest = spelling_is_closer(&search, "help") ? "help" : NULL;

	for (const struct cli_flag *flag = cmd->flags; flag != NULL && flag->name != NULL; flag++) {
		if (is_long_option(flag->name) && spelling_is_closer(&search, flag->name + 2))
			nearest = flag->name + 2;
	}
	return nearest;
}

/* Print why cmd does not accept an option that is not among its flags, or that is misplaced. */
static void refuse_option(const struct cli *c, const struct cli_command *cmd, const char *word)
{
	const struct cli_command *owner = NULL;
	const bool is_declared = find_sibling_flag(c, word, &owner) != NULL;
	char setting[SPELLING_WORD_MAX];
	char option[SPELLING_WORD_MAX];
	const char *name = option + 2;
	const char *meant = NULL;
	bool is_setting;

	(void)snprintf(option, sizeof option, "%.*s", (int)strcspn(word, "="), word);
	is_setting = config_option_is_known(name) || strcmp(option, "--dir") == 0;
	if (is_long_option(option))
		meant = find_nearest_flag(cmd, name);
	if (meant == NULL && is_long_option(option) && !cmd->no_settings &&
	    config_nearest_option(name, setting, sizeof setting))
		meant = setting;
	(void)fprintf(stderr, "%s: %s: ", c->program, cmd->name);
	if (meant != NULL && strcmp(meant, name) == 0)
		(void)fprintf(stderr, "option %s must follow the command\n", option);
	else if (is_declared)
		(void)fprintf(stderr, "unknown option %s; it belongs to `%s %s`\n", option,
		              c->program, owner->name);
	else if (is_setting && cmd->group == CLI_GROUP_ERLANG)
		(void)fprintf(stderr, "option %s must precede the command\n", option);
	else if (is_setting && cmd->group == CLI_GROUP_RUN)
		(void)fprintf(stderr, "unknown option %s; put settings in erlmcp.env afterward\n",
		              option);
	else if (meant != NULL)
		(void)fprintf(stderr, "unknown option %s; did you mean --%s?\n", option, meant);
	else
		(void)fprintf(stderr, "unknown option %s; see `%s help %s`\n", option, c->program,
		              cmd->name);
}

/* Check the options that were taken for settings. Returns CLI_OK, or an exit code after printing an
 * error. */
static int check_settings(const struct cli *c, const struct cli_command *cmd)
{
	const bool configures_node = cmd->group == CLI_GROUP_RUN || cmd->group == CLI_GROUP_TRY;

	for (size_t i = 0; i < c->n_options; i += strchr(c->options[i], '=') == NULL ? 2 : 1) {
		const char *word = c->options[i] + 2;
		char name[SPELLING_WORD_MAX];

		(void)snprintf(name, sizeof name, "%.*s", (int)strcspn(word, "="), word);
		if (config_option_is_known(name))
			continue;
		/* Loading the configuration reports this one. */
		if (configures_node && find_nearest_flag(cmd, name) == NULL)
			continue;
		refuse_option(c, cmd, c->options[i]);
		/* After CLI_CONFIG, systemd does not restart the node. */
		return configures_node ? CLI_CONFIG : CLI_USAGE;
	}
	return CLI_OK;
}

/* Collect the arguments in rest, which is empty or starts with "--", and check the number of all
 * arguments. Returns false after printing an error. */
static bool add_rest(struct cli *c, const struct cli_command *cmd, int n_rest, char **rest)
{
	if (cmd->takes_server_command && c->n_args > 0) {
		(void)fprintf(
		    stderr,
		    "%s: %s: unexpected argument \"%s\": put -- before the server's command\n",
		    c->program, cmd->name, c->args[0]);
		return false;
	}
	if (cmd->takes_server_command && n_rest == 1) {
		(void)fprintf(stderr,
		              "%s: -- must be followed by the command that starts an MCP server\n",
		              c->program);
		return false;
	}
	for (int i = 1; i < n_rest; i++)
		c->args[c->n_args++] = rest[i];
	if (cmd->takes_server_command || (c->n_args >= cmd->min_args && c->n_args <= cmd->max_args))
		return true;
	(void)fprintf(stderr, "%s: %s: too %s arguments\n", c->program, cmd->name,
	              c->n_args < cmd->min_args ? "few" : "many");
	cli_print_usage_error(c, cmd);
	return false;
}

/* --- Flags ----------------------------------------------------------------------------------- */

static void build_getopt_table(const struct cli_flag *flags, struct getopt_table *ret)
{
	/* Neither reorder the words nor print errors. */
	char *letter = stpcpy(ret->letters, "+:");

	for (int i = 0; flags != NULL && flags[i].name != NULL; i++) {
		const char *name = flags[i].name + strspn(flags[i].name, "-");
		const int has_arg = flags[i].value != NULL ? required_argument : no_argument;
		const bool is_short = is_short_option(flags[i].name);

		assert(i < FLAGS_MAX);
		ret->options[i] =
		    (struct option){name, has_arg, NULL, is_short ? name[0] : UCHAR_MAX + 1 + i};
		if (is_short)
			letter = stpcpy(stpcpy(letter, name), has_arg == no_argument ? "" : ":");
	}
}

/* Collect the flag at argv[0], if it is one of cmd's. Returns the number of words that it has, 0 if
 * it is something else, or -1 after printing an error. argv[-1] must exist. */
static int add_flag(struct cli *c, const struct cli_command *cmd, const struct getopt_table *table,
                    int argc, char **argv)
{
	const struct cli_flag *flag = NULL;
	bool is_valid;
	int found;

	/* Start afresh at each word, because getopt_long() cannot skip a setting and its value. */
	optind = 0;
	found = getopt_long(argc + 1, argv - 1, table->letters, table->options, NULL);
	is_valid = found != '?' && found != ':';
	if (!is_valid)
		found = optopt;
	for (size_t i = 0; table->options[i].name != NULL; i++) {
		if (table->options[i].val == found)
			flag = &cmd->flags[i];
	}
	/* getopt_long() also matches abbreviations, but --force must never be guessed. */
	if (flag == NULL || !spells(argv[0], flag->name))
		return 0;
	if (!is_valid && flag->value == NULL) {
		(void)fprintf(stderr, "%s: %s: option %s takes no value\n", c->program, cmd->name,
		              flag->name);
		return -1;
	}
	if (!is_valid || (optind > 2 && is_long_option(optarg))) {
		(void)fprintf(stderr, "%s: %s: option %s needs a value: %s %s\n", c->program,
		              cmd->name, flag->name, flag->name, flag->value);
		return -1;
	}
	c->flags[c->n_flags++] =
	    (struct cli_given_flag){flag->name, flag->value != NULL ? optarg : NULL};
	return optind - 1;
}

/* Collect argv[0], which is not one of cmd's flags. Returns the number of words consumed, or 0
 * after printing an error. */
static int add_other_word(struct cli *c, const struct cli_command *cmd, int argc, char **argv)
{
	if (is_long_option(argv[0]) && !cmd->no_settings)
		return add_setting(c, argc, argv);
	if (is_long_option(argv[0]) || (is_short_option(argv[0]) && !cmd->takes_server_command)) {
		refuse_option(c, cmd, argv[0]);
		return 0;
	}
	if (argv[0] != c->subcommand)
		c->args[c->n_args++] = argv[0];
	return 1;
}

/* Collect the words between the command's first word and "--". Returns false after printing an
 * error. */
static bool add_words(struct cli *c, const struct cli_command *cmd, int argc, char **argv)
{
	struct getopt_table table = {0};
	int n;

	build_getopt_table(cmd->flags, &table);
	for (int i = 0; i < argc; i += n) {
		n = add_flag(c, cmd, &table, argc - i, argv + i);
		if (n == 0)
			n = add_other_word(c, cmd, argc - i, argv + i);
		if (n <= 0)
			return false;
	}
	return true;
}

/* --- Commands -------------------------------------------------------------------------------- */

/* Find the command of two words that starts with c->command. Returns NULL after printing the
 * choices if there is none. */
static const struct cli_command *select_subcommand(struct cli *c, int argc, char **argv)
{
	const struct cli_command *cmd;
	int i = 0;

	while (i < argc && is_long_option(argv[i])) {
		const struct cli_flag *flag = find_sibling_flag(c, argv[i], &cmd);
		const bool takes_value = flag == NULL || flag->value != NULL;

		i += takes_value && strchr(argv[i], '=') == NULL ? 2 : 1;
	}
	if (i >= argc) {
		(void)fprintf(stderr, "%s: \"%s\" needs a command:\n", c->program, c->command);
		cli_print_subcommands(stderr, c->help, c->command);
		return NULL;
	}
	c->subcommand = argv[i];
	cmd = cli_find_command(c->help, c->command, c->subcommand);
	if (cmd == NULL)
		cli_report_unknown_command(c->help, c->command, c->subcommand);
	return cmd;
}

/* `erlmcp config` has a --help of its own. */
static bool asks_for_help(const struct cli *c, int argc, char **argv)
{
	const struct cli_command *owner;

	for (int i = 0; i < argc; i++) {
		if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0)
			return find_sibling_flag(c, argv[i], &owner) == NULL;
	}
	return false;
}

/* Collect the settings before the command, and set c->command. Returns the number of words up to
 * and including that one, or 0 after printing an error. */
static int add_first_word(struct cli *c, int argc, char **argv)
{
	int i = 1;

	/* Accept the conventional flags as aliases for the help and version commands. */
	if (argc == 2 && (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0))
		c->command = "help";
	if (argc == 2 && strcmp(argv[1], "--version") == 0)
		c->command = "version";
	if (c->command != NULL)
		return argc;
	while (i < argc && is_long_option(argv[i])) {
		const int n = add_setting(c, argc - i, argv + i);

		if (n == 0)
			return 0;
		i += n;
	}
	if (i >= argc) {
		(void)fprintf(stderr,
		              "%s: no command given; run `%s help` for a list of commands\n",
		              c->program, c->program);
		return 0;
	}
	if (cli_find_command(c->help, argv[i], NULL) == NULL) {
		cli_report_unknown_command(c->help, argv[i], NULL);
		return 0;
	}
	c->command = argv[i];
	return i + 1;
}

/* argv is what follows the command's first word. */
static const struct cli_command *parse_command(struct cli *c, int argc, char **argv, int *ret_code)
{
	const struct cli_command *cmd = cli_find_command(c->help, c->command, NULL);
	int n_own = 0; /* words before "--" */

	while (n_own < argc && strcmp(argv[n_own], "--") != 0)
		n_own++;
	if (asks_for_help(c, n_own, argv)) {
		cli_print_command_help(c->help, c->command, (size_t)n_own,
		                       (const char *const *)argv);
		*ret_code = CLI_OK;
		return NULL;
	}
	if (cli_command_second_word(cmd) != NULL)
		cmd = select_subcommand(c, n_own, argv);
	if (cmd == NULL || !add_words(c, cmd, n_own, argv))
		return NULL;
	c->dir = cli_take_option(c, "--dir");
	/* Settings come first, because a misspelled one has taken the next argument as its value.
	 */
	*ret_code = check_settings(c, cmd);
	if (*ret_code == CLI_OK && !add_rest(c, cmd, argc - n_own, argv + n_own))
		*ret_code = CLI_USAGE;
	return *ret_code == CLI_OK ? cmd : NULL;
}

const struct cli_command *cli_parse_arguments(struct cli *c, int argc, char **argv, int *ret_code)
{
	const int n = add_first_word(c, argc, argv);

	*ret_code = CLI_USAGE;
	if (n == 0)
		return NULL;
	c->args = (const char **)xcalloc((size_t)argc, sizeof *c->args);
	c->flags = xcalloc((size_t)argc, sizeof *c->flags);
	return parse_command(c, argc - n, argv + n, ret_code);
}

void cli_free_arguments(struct cli *c)
{
	free((void *)c->args);
	free(c->flags);
}
