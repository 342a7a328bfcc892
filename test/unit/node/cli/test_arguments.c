#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "node/cli/cli.h"
#include "node/cli/help.h"
#include "testing.h"

enum { WORDS_MAX = 2 * CLI_OPTIONS_MAX, TEXT_MAX = 4096 };

static const struct cli_flag apply_flags[] = {
    {"--force", NULL, ""},
    {"--follow", NULL, ""},
    {"-f", NULL, ""},
    {"--message", "TEXT", ""},
    {"--no", NULL, ""},
    {"--no-wait", NULL, ""},
    {0},
};
static const struct cli_flag leave_flags[] = {{"--when-safe", NULL, ""}, {0}};
static const struct cli_flag form_flags[] = {{"--members", "NODES", ""}, {0}};
static const struct cli_flag serve_flags[] = {{"--nodes", "N", ""}, {0}};
static const struct cli_flag config_flags[] = {{"--help", NULL, ""}, {0}};

static const struct cli_command commands[] = {
    {.name = "apply",
     .group = CLI_GROUP_SERVERS,
     .summary = "",
     .max_args = 2,
     .flags = apply_flags},
    {.name = "cluster leave",
     .group = CLI_GROUP_MEMBERS,
     .summary = "",
     .max_args = 1,
     .flags = leave_flags},
    {.name = "cluster demote",
     .group = CLI_GROUP_MEMBERS,
     .summary = "",
     .min_args = 1,
     .max_args = 1},
    {.name = "cluster form", .group = CLI_GROUP_MEMBERS, .summary = "", .flags = form_flags},
    {.name = "serve",
     .group = CLI_GROUP_TRY,
     .summary = "",
     .flags = serve_flags,
     .takes_server_command = true},
    {.name = "config", .group = CLI_GROUP_DIAGNOSE, .summary = "", .flags = config_flags},
    {.name = "init", .group = CLI_GROUP_RUN, .summary = "", .max_args = 1, .no_settings = true},
    {.name = "eval",
     .group = CLI_GROUP_ERLANG,
     .summary = "",
     .min_args = 1,
     .max_args = 1,
     .no_settings = true},
    {.name = "version", .group = CLI_GROUP_GENERAL, .summary = "", .no_settings = true},
};

static const struct cli_help program = {
    .program = "erlmcp-admin", .commands = commands, .n_commands = ARRAY_LEN(commands)};

/* A parsed command line. */
struct parsed {
	struct cli cli;
	const struct cli_command *command;
	int code;
	char line[TEXT_MAX];
	char output[TEXT_MAX]; /* what the parser printed to either stream */
};

/* Parse the words of line, which spaces separate. Release the result with free_parsed(). */
static struct parsed *parse(const char *line)
{
	struct parsed *parsed = xcalloc(1, sizeof *parsed);
	FILE *const real_stdout = stdout;
	FILE *const real_stderr = stderr;
	FILE *output = fmemopen(parsed->output, sizeof parsed->output, "w");
	char *argv[WORDS_MAX] = {0};
	char *rest = parsed->line;
	int argc = 0;

	assert_non_null(output);
	(void)snprintf(parsed->line, sizeof parsed->line, "erlmcp-admin %s", line);
	while (rest != NULL)
		argv[argc++] = strsep(&rest, " ");
	parsed->cli.program = program.program;
	parsed->cli.help = &program;
	stdout = output;
	stderr = output;
	parsed->command = cli_parse_arguments(&parsed->cli, argc, argv, &parsed->code);
	stdout = real_stdout;
	stderr = real_stderr;
	assert_int_equal(fclose(output), 0);
	return parsed;
}

static void free_parsed(struct parsed *parsed)
{
	cli_free_arguments(&parsed->cli);
	free(parsed);
}

/* expected is the command's name, then its [flags], <arguments>, {settings} and @directory. */
static void assert_parses(const char *line, const char *expected)
{
	struct parsed *parsed = parse(line);
	const struct cli *c = &parsed->cli;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	assert_string_equal(parsed->output, "");
	assert_non_null(parsed->command);
	buf_printf(&text, "%s", parsed->command->name);
	for (size_t i = 0; i < c->n_flags; i++) {
		if (c->flags[i].value == NULL)
			buf_printf(&text, " [%s]", c->flags[i].name);
		else
			buf_printf(&text, " [%s %s]", c->flags[i].name, c->flags[i].value);
	}
	for (size_t i = 0; i < c->n_args; i++)
		buf_printf(&text, " <%s>", c->args[i]);
	for (size_t i = 0; i < c->n_options; i++)
		buf_printf(&text, " {%s}", c->options[i]);
	if (c->dir != NULL)
		buf_printf(&text, " @%s", c->dir);
	assert_string_equal(buf_text(&text), expected);
	assert_null(c->args[c->n_args]);
	free_parsed(parsed);
}

/* Check that no command is to run, and that the output contains message. */
static void assert_ends(const char *line, int code, const char *message)
{
	struct parsed *parsed = parse(line);

	assert_null(parsed->command);
	assert_int_equal(parsed->code, code);
	if (strstr(parsed->output, message) == NULL)
		assert_string_equal(parsed->output, message);
	free_parsed(parsed);
}

TEST(flags_arguments_and_settings_mix_in_any_order)
{
	assert_parses("apply", "apply");
	assert_parses("apply a --force b -f", "apply [--force] [-f] <a> <b>");
	assert_parses("--port 1 apply --state=user a --dir /d --message m",
	              "apply [--message m] <a> {--port} {1} {--state=user} @/d");
	assert_parses("--dir=/d apply --no-wait --no", "apply [--no-wait] [--no] @/d");
}

TEST(posixly_correct_changes_nothing)
{
	assert_int_equal(setenv("POSIXLY_CORRECT", "1", 1), 0);
	assert_parses("apply a --force", "apply [--force] <a>");
	assert_int_equal(unsetenv("POSIXLY_CORRECT"), 0);
}

TEST(value_follows_a_space_or_an_equals_sign)
{
	assert_parses("apply --message=a=b --message a=b", "apply [--message a=b] [--message a=b]");
	assert_parses("apply --message= a", "apply [--message ] <a>");
	assert_parses("apply --message - --message -f", "apply [--message -] [--message -f]");
	assert_parses("apply --message=--force", "apply [--message --force]");
}

TEST(missing_or_unwanted_value_is_refused)
{
	assert_ends("apply --message", CLI_USAGE, "option --message needs a value: --message TEXT");
	assert_ends("apply --message --force", CLI_USAGE, "option --message needs a value");
	assert_ends("serve --nodes -- cat", CLI_USAGE, "option --nodes needs a value");
	assert_ends("apply --force=no", CLI_USAGE, "option --force takes no value");
}

TEST(abbreviations_are_refused)
{
	assert_ends("apply --forc", CLI_USAGE, "unknown option --forc; did you mean --force?");
	assert_ends("apply --fo", CLI_USAGE, "unknown option --fo;");
	assert_ends("apply --f", CLI_USAGE, "unknown option --f;");
	assert_ends("apply --mess=a", CLI_USAGE, "unknown option --mess;");
	assert_ends("apply --mess", CLI_USAGE, "unknown option --mess;");
}

TEST(flag_of_a_sibling_is_refused)
{
	static const char message[] =
	    "erlmcp-admin: cluster demote: unknown option --when-safe; it "
	    "belongs to `erlmcp-admin cluster leave`\n";

	assert_ends("cluster demote n --when-safe", CLI_USAGE, message);
	assert_ends("cluster demote --when-safe n", CLI_USAGE, message);
	assert_ends("cluster --when-safe demote n", CLI_USAGE, message);
}

TEST(unknown_and_misplaced_options_are_named)
{
	assert_ends("apply --verbose", CLI_USAGE,
	            "unknown option --verbose; see `erlmcp-admin help apply`");
	assert_ends("apply -x", CLI_USAGE, "unknown option -x;");
	assert_ends("apply --data-dri=/d", CLI_USAGE, "did you mean --data-dir?");
	assert_ends("--message m apply", CLI_USAGE, "option --message must follow the command");
	assert_ends("eval 1. --port 1", CLI_USAGE, "option --port must precede the command");
	assert_ends("init team --port 1", CLI_USAGE, "--port; put settings in erlmcp.env");
	assert_ends("version --json", CLI_USAGE, "unknown option --json;");
}

TEST(wrong_option_of_a_node_is_a_configuration_error)
{
	assert_ends("serve --node 3", CLI_CONFIG, "did you mean --nodes?");
	assert_parses("serve --unheard-of 1", "serve {--unheard-of} {1}");
}

TEST(options_may_precede_the_second_word)
{
	assert_parses("cluster --when-safe leave n", "cluster leave [--when-safe] <n>");
	assert_parses("cluster --members leave form", "cluster form [--members leave]");
	assert_parses("cluster --port 1 --dir=/d leave leave",
	              "cluster leave <leave> {--port} {1} @/d");
	assert_ends("cluster --when-safe", CLI_USAGE, "\"cluster\" needs a command");
	assert_ends("cluster leav", CLI_USAGE, "did you mean \"cluster leave\"?");
}

TEST(arguments_may_start_with_a_dash)
{
	assert_parses("apply - -1", "apply <-> <-1>");
	assert_parses("apply -force --no", "apply [--no] <-force>");
	assert_parses("--port=1 eval -abs(1).", "eval <-abs(1).> {--port=1}");
	assert_parses("apply -- --force -h", "apply <--force> <-h>");
}

TEST(only_positional_arguments_are_counted)
{
	assert_parses("apply a b --message c", "apply [--message c] <a> <b>");
	assert_ends("apply a b c", CLI_USAGE, "too many arguments");
	assert_ends("apply a b -- c", CLI_USAGE, "too many arguments");
	assert_ends("cluster demote", CLI_USAGE, "too few arguments");
}

TEST(command_of_a_server_follows_two_dashes)
{
	assert_parses("serve --nodes 3 -- cat --nodes -- --help",
	              "serve [--nodes 3] <cat> <--nodes> <--> <--help>");
	assert_ends("serve npx -y", CLI_USAGE, "unexpected argument \"npx\": put -- before");
	assert_ends("serve --", CLI_USAGE, "-- must be followed by the command");
}

TEST(help_wins_over_mistakes)
{
	assert_ends("apply --forc -h", CLI_OK, "usage: erlmcp-admin apply");
	assert_ends("cluster --help demote", CLI_OK, "usage: erlmcp-admin cluster demote");
	assert_ends("cluster --help", CLI_OK, "usage: erlmcp-admin cluster COMMAND");
	assert_parses("config --help", "config [--help]");
	assert_parses("--version", "version");
}

TEST(command_must_exist)
{
	assert_ends("--port 1", CLI_USAGE, "no command given");
	assert_ends("--port", CLI_USAGE, "no command given");
	assert_ends("applz", CLI_USAGE, "did you mean \"apply\"?");
}

TEST(excess_settings_are_refused_instead_of_dropped)
{
	AUTO_BUF line = buf_with_limit(SIZE_MAX);

	buf_printf(&line, "apply");
	for (int i = 0; i <= CLI_OPTIONS_MAX; i++)
		buf_printf(&line, " --port=1");
	assert_ends(buf_text(&line), CLI_USAGE, "too many options");
}

TEST(repeated_flag_has_a_last_value_and_all_values)
{
	struct parsed *parsed = parse("apply --message a --force --message=b");
	const struct cli *c = &parsed->cli;

	assert_true(cli_flag_is_set(c, "--force"));
	assert_false(cli_flag_is_set(c, "--follow"));
	assert_int_equal(cli_flag_count(c, "--message"), 2);
	assert_string_equal(cli_flag_value(c, "--message"), "b");
	assert_string_equal(cli_flag_value_at(c, "--message", 0), "a");
	assert_null(cli_flag_value_at(c, "--message", 2));
	assert_null(cli_flag_value(c, "--members"));
	free_parsed(parsed);
}
