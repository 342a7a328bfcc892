#include "node/cli/help.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/spelling.h"

enum { WIDTH = 80, TEXT_COLUMN = 27, WORD_SIZE = 48 };

static const char *const headings[CLI_GROUPS] = {
    [CLI_GROUP_TRY] = "Try a server or connect a client",
    [CLI_GROUP_RUN] = "Run a node",
    [CLI_GROUP_DIAGNOSE] = "Check health and diagnose problems",
    [CLI_GROUP_SERVERS] = "Manage servers and rules",
    [CLI_GROUP_USERS] = "Manage users and access",
    [CLI_GROUP_CALLS] = "Inspect calls",
    [CLI_GROUP_MAINTAIN] = "Maintain nodes",
    [CLI_GROUP_MEMBERS] = "Change the membership",
    [CLI_GROUP_RECOVER] = "Back up and recover",
    [CLI_GROUP_ERLANG] = "Call Erlang functions",
    [CLI_GROUP_GENERAL] = "Get help",
};

const struct cli_command *cli_find_command(const struct cli_help *p, const char *first,
                                           const char *second)
{
	for (size_t i = 0; i < p->n_commands; i++) {
		const struct cli_command *cmd = &p->commands[i];
		const char *word = cli_command_second_word(cmd);

		if (cli_command_starts_with(cmd, first) &&
		    (second == NULL || (word != NULL && strcmp(word, second) == 0)))
			return cmd;
	}
	return NULL;
}

static const char *or_empty(const char *s)
{
	return s == NULL ? "" : s;
}

/* Advance *s past whitespace and return the length of the next word, or 0 at the end of the
 * string. */
static size_t next_word(const char **s)
{
	*s += strspn(*s, " \n");
	return strcspn(*s, " \n");
}

/* Finish a line that has `column` characters with s, word-wrapped between the columns indent and
 * WIDTH. */
static void print_wrapped(FILE *out, int column, int indent, const char *s)
{
	int len;

	while ((len = (int)next_word(&s)) > 0) {
		int gap;

		if (column > indent && column + 1 + len > WIDTH) {
			(void)fprintf(out, "\n");
			column = 0;
		}
		gap = column == 0 || column < indent ? indent - column : 1;
		(void)fprintf(out, "%*s%.*s", gap, "", len, s);
		column += gap + len;
		s += len;
	}
	(void)fprintf(out, "\n");
}

static void print_options(FILE *out, const struct cli_flag *flag)
{
	for (; flag != NULL && flag->name != NULL; flag++) {
		const int column = fprintf(out, "  %s %s", flag->name, or_empty(flag->value));

		print_wrapped(out, column, TEXT_COLUMN, flag->help);
	}
}

static void print_command(FILE *out, const struct cli_help *p, const struct cli_command *cmd)
{
	const int column = fprintf(out, "usage: %s %s", p->program, cmd->name);

	print_wrapped(out, column, column + 1, or_empty(cmd->args));
	(void)fprintf(out, "\n%s.\n", cmd->summary);
	if (cmd->details != NULL) {
		(void)fprintf(out, "\n");
		print_wrapped(out, 0, 0, cmd->details);
	}
	if (cmd->flags != NULL || cmd->settings != NULL)
		(void)fprintf(out, "\nOptions:\n");
	print_options(out, cmd->flags);
	print_options(out, cmd->settings);
	(void)fprintf(out, "\nExample:\n  %s %s%s%s\n", p->program, cmd->name,
	              cmd->example == NULL ? "" : " ", or_empty(cmd->example));
}

static void print_summary(FILE *out, const struct cli_command *cmd)
{
	(void)fprintf(out, "  %-*s%s\n", TEXT_COLUMN - 2, cmd->name, cmd->summary);
}

void cli_print_usage_error(const struct cli *c, const struct cli_command *cmd)
{
	print_command(stderr, c->help, cmd);
}

void cli_print_subcommands(FILE *out, const struct cli_help *p, const char *first)
{
	for (size_t i = 0; i < p->n_commands; i++) {
		if (cli_command_starts_with(&p->commands[i], first))
			print_summary(out, &p->commands[i]);
	}
}

/* Store what a single word was probably meant to be in ret, which is unchanged if nothing is
 * similar. It may be the second word of a command, as "join" is. */
static void suggest_command(const struct cli_help *p, const char *word, char ret[WORD_SIZE])
{
	struct spelling_search search = spelling_search_for(word);

	for (size_t i = 0; i < p->n_commands; i++) {
		const char *name = p->commands[i].name;
		const char *second = cli_command_second_word(&p->commands[i]);
		char first[WORD_SIZE];

		(void)snprintf(first, sizeof first, "%.*s", (int)strcspn(name, " "), name);
		if (spelling_is_closer(&search, first)) {
			const struct cli_command *list = cli_find_command(p, first, "list");

			(void)snprintf(ret, WORD_SIZE, "%s", list != NULL ? list->name : first);
		}
		if (second != NULL && spelling_is_closer(&search, second))
			(void)snprintf(ret, WORD_SIZE, "%s", name);
	}
}

static void suggest_subcommand(const struct cli_help *p, const char *first, const char *word,
                               char ret[WORD_SIZE])
{
	struct spelling_search search = spelling_search_for(word);

	for (size_t i = 0; i < p->n_commands; i++) {
		const struct cli_command *cmd = &p->commands[i];

		if (cli_command_starts_with(cmd, first) &&
		    spelling_is_closer(&search, or_empty(cli_command_second_word(cmd))))
			(void)snprintf(ret, WORD_SIZE, "%s", cmd->name);
	}
}

/* Return the only program that has a command with this first word, or NULL. Neither program links
 * the other's table, so test/unit/cmd/cli.sh checks that these lists are complete. */
static const char *find_program(const char *word)
{
	static const struct {
		const char *name;
		const char *commands;
	} programs[] = {
	    {"erlmcp", "config eval foreground functions init pid ping restart rpc serve start "
	               "stdio stop validate"},
	    {"erlmcp-admin",
	     "apply backup bug-report calls can-i cluster connections diff doctor drain explain "
	     "history home in-flight key lift-quarantine log-level logs may-stop metrics pin "
	     "restore rollback secret secrets-key servers show timeline upstreams usage user"},
	};

	for (size_t i = 0; i < ARRAY_LEN(programs); i++) {
		size_t len;

		for (const char *at = programs[i].commands; (len = next_word(&at)) > 0; at += len) {
			if (len == strlen(word) && strncmp(at, word, len) == 0)
				return programs[i].name;
		}
	}
	return NULL;
}

void cli_report_unknown_command(const struct cli_help *p, const char *first, const char *second)
{
	const char *program = find_program(first);
	char meant[WORD_SIZE] = "";

	if (program != NULL && strcmp(program, p->program) != 0) {
		(void)fprintf(stderr, "%s: \"%s\" is a command of %s; run `%s %s`\n", p->program,
		              first, program, program, first);
		return;
	}
	if (second == NULL)
		suggest_command(p, first, meant);
	else
		suggest_subcommand(p, first, second, meant);
	(void)fprintf(stderr, "%s: unknown command \"%s%s%s\"; ", p->program, first,
	              second == NULL ? "" : " ", or_empty(second));
	if (meant[0] != '\0') {
		(void)fprintf(stderr, "did you mean \"%s\"?\n", meant);
	} else if (second == NULL) {
		(void)fprintf(stderr, "run `%s help` for a list of commands\n", p->program);
	} else {
		(void)fprintf(stderr, "available commands:\n");
		cli_print_subcommands(stderr, p, first);
	}
}

void cli_print_command_help(const struct cli_help *p, const char *first, size_t n_words,
                            const char *const *words)
{
	const struct cli_command *cmd = cli_find_command(p, first, NULL);

	if (cmd != NULL && cli_command_second_word(cmd) != NULL)
		cmd = NULL;
	for (size_t i = 0; cmd == NULL && i < n_words; i++)
		cmd = cli_find_command(p, first, words[i]);
	if (cmd != NULL) {
		print_command(stdout, p, cmd);
		return;
	}
	(void)printf("usage: %s %s COMMAND [ARGUMENT...]\n\n", p->program, first);
	cli_print_subcommands(stdout, p, first);
}

static void print_overview(const struct cli_help *p)
{
	(void)printf("usage: %s [--KEY VALUE...] COMMAND [ARGUMENT...]\n", p->program);
	for (enum cli_group group = 0; group < CLI_GROUPS; group++) {
		size_t printed = 0;

		for (size_t i = 0; i < p->n_commands; i++) {
			if (p->commands[i].group != group)
				continue;
			if (printed++ == 0)
				(void)printf("\n%s:\n", headings[group]);
			print_summary(stdout, &p->commands[i]);
		}
	}
	(void)printf("\n`%s help COMMAND` shows a command's options and an example.\n"
	             "KEY is any setting listed by `erlmcp config --help`, with - in place of _.\n",
	             p->program);
}

static void print_exit_codes(const struct cli_help *p)
{
	for (size_t i = 0; i < p->n_exit_codes; i++) {
		const int column = printf("%3d", p->exit_codes[i].code);

		print_wrapped(stdout, column, column + 2, p->exit_codes[i].text);
	}
}

int cli_cmd_help(struct cli *c)
{
	if (c->n_args == 0) {
		print_overview(c->help);
	} else if (strcmp(c->args[0], "exit-codes") == 0) {
		print_exit_codes(c->help);
	} else if (cli_find_command(c->help, c->args[0], NULL) != NULL) {
		cli_print_command_help(c->help, c->args[0], c->n_args - 1, c->args + 1);
	} else {
		cli_report_unknown_command(c->help, c->args[0], NULL);
		return CLI_USAGE;
	}
	return CLI_OK;
}

/* --- Manual page --------------------------------------------------------------------- */

/* Print s as one line of roff text, with whitespace collapsed and escaped so that it is not
 * interpreted as a roff request. */
static void print_roff_text(const char *s)
{
	size_t len;
	bool first = true;

	while ((len = next_word(&s)) > 0) {
		(void)printf(first ? "\\&" : " ");
		first = false;
		for (size_t i = 0; i < len; i++) {
			if (s[i] == '\\')
				(void)printf("\\e");
			else if (s[i] == '-')
				(void)printf("\\-");
			else
				(void)printf("%c", s[i]);
		}
		s += len;
	}
	(void)printf("\n");
}

static void print_roff_options(const struct cli_flag *flag)
{
	for (; flag != NULL && flag->name != NULL; flag++) {
		char tag[2 * WORD_SIZE];

		(void)snprintf(tag, sizeof tag, "%s %s", flag->name, or_empty(flag->value));
		(void)printf(".TP\n");
		print_roff_text(tag);
		print_roff_text(flag->help);
	}
}

static void print_roff_command(const struct cli_help *p, const struct cli_command *cmd)
{
	(void)printf(".TP\n\\fB%s\\fR ", cmd->name);
	print_roff_text(or_empty(cmd->args));
	(void)printf("%s.\n", cmd->summary);
	if (cmd->details != NULL)
		print_roff_text(cmd->details);
	(void)printf(".RS\n");
	print_roff_options(cmd->flags);
	print_roff_options(cmd->settings);
	if (cmd->example != NULL) {
		(void)printf(".PP\nExample:\n");
		print_roff_text(p->program);
		print_roff_text(cmd->name);
		print_roff_text(cmd->example);
	}
	(void)printf(".RE\n");
}

static void print_roff_group(const struct cli_help *p, enum cli_group group)
{
	size_t printed = 0;

	for (size_t i = 0; i < p->n_commands; i++) {
		if (p->commands[i].group != group)
			continue;
		if (printed++ == 0)
			(void)printf(".SS \"%s\"\n", headings[group]);
		print_roff_command(p, &p->commands[i]);
	}
}

int cli_cmd_version(struct cli *c)
{
	(void)printf("%s %s\n", c->program, ERLMCP_VERSION);
	return CLI_OK;
}

int cli_cmd_man(struct cli *c)
{
	const struct cli_help *p = c->help;

	(void)printf(".TH \"%s\" 1 \"\" \"erlmcp %s\" \"erlmcp\"\n.SH NAME\n%s \\- ", p->program,
	             ERLMCP_VERSION, p->program);
	print_roff_text(p->summary);
	(void)printf(".SH SYNOPSIS\n.B %s\n[\\-\\-KEY VALUE...] COMMAND [ARGUMENT...]\n"
	             ".SH DESCRIPTION\n",
	             p->program);
	print_roff_text(p->description);
	(void)printf(".SH COMMANDS\n");
	for (enum cli_group group = 0; group < CLI_GROUPS; group++)
		print_roff_group(p, group);
	(void)printf(".SH OPTIONS\n");
	print_roff_text("Any setting listed by `erlmcp config --help` can be given as --key value, "
	                "with underscores replaced by dashes.");
	(void)printf(".SH ENVIRONMENT\n");
	print_roff_text("ERLMCP_ROOT (release directory), ERLMCP_VM_ARGS and ERLMCP_SYS_CONFIG "
	                "(configuration files), NO_COLOR (disables colored output), and the "
	                "variables listed by `erlmcp config --help`.");
	(void)printf(".SH \"EXIT STATUS\"\n");
	for (size_t i = 0; i < p->n_exit_codes; i++) {
		(void)printf(".TP\n.B %d\n", p->exit_codes[i].code);
		print_roff_text(p->exit_codes[i].text);
	}
	(void)printf(".SH \"SEE ALSO\"\n.BR erlmcp (1),\n.BR erlmcp\\-admin (1)\n");
	return CLI_OK;
}

/* --- Shell completion ------------------------------------------------------------------------ */

/* Print the name of the completion function, such as _erlmcp_admin. Dashes become underscores to
 * form a valid shell identifier. */
static void print_function_name(const struct cli_help *p)
{
	(void)printf("_");
	for (const char *c = p->program; *c != '\0'; c++)
		(void)printf("%c", *c == '-' ? '_' : *c);
}

static void print_flags(const struct cli_flag *flag)
{
	(void)printf("\t\tflags='");
	for (; flag != NULL && flag->name != NULL; flag++)
		(void)printf("%s ", flag->name);
	(void)printf("--help'\n");
}

static void print_second_words(const struct cli_help *p, const char *first)
{
	for (size_t i = 0; i < p->n_commands; i++) {
		const char *second = cli_command_second_word(&p->commands[i]);

		if (second != NULL && cli_command_starts_with(&p->commands[i], first))
			(void)printf("%s ", second);
	}
}

/* Store the first word of cmd in ret. Returns false if an earlier command has the same one. */
static bool get_new_first_word(const struct cli_help *p, const struct cli_command *cmd,
                               char ret[WORD_SIZE])
{
	(void)snprintf(ret, WORD_SIZE, "%.*s", (int)strcspn(cmd->name, " "), cmd->name);
	return cli_find_command(p, ret, NULL) == cmd;
}

/* Print the cases for "$verb $sub". The shell takes the first that matches, so those of complete
 * names precede those that offer a second word. */
static void print_cases(const struct cli_help *p)
{
	char word[WORD_SIZE];

	for (size_t i = 0; i < p->n_commands; i++) {
		const struct cli_command *cmd = &p->commands[i];

		(void)printf("\t'%s%s)\n", cmd->name,
		             cli_command_second_word(cmd) == NULL ? " '*" : "'");
		print_flags(cmd->flags);
		(void)printf("\t\t;;\n");
	}
	for (size_t i = 0; i < p->n_commands; i++) {
		const struct cli_command *cmd = &p->commands[i];

		if (cli_command_second_word(cmd) == NULL || !get_new_first_word(p, cmd, word))
			continue;
		(void)printf("\t'%s '*)\n", word);
		print_flags(NULL);
		(void)printf("\t\tsubs='");
		print_second_words(p, word);
		(void)printf("'\n\t\t;;\n");
	}
}

static void print_commands(const struct cli_help *p)
{
	char word[WORD_SIZE];

	for (size_t i = 0; i < p->n_commands; i++) {
		if (get_new_first_word(p, &p->commands[i], word))
			(void)printf("%s%s", i == 0 ? "" : " ", word);
	}
}

/* Print the bash completion script. It treats the first two non-flag arguments before the cursor as
 * the command and subcommand. */
static void print_bash_completion(const struct cli_help *p)
{
	(void)printf("# Completion of %s for bash; generated by `%s completion bash`.\n",
	             p->program, p->program);
	print_function_name(p);
	(void)printf("() {\n"
	             "\tlocal cur=${COMP_WORDS[COMP_CWORD]} verb='' sub='' flags='' subs='' i\n"
	             "\tCOMPREPLY=()\n"
	             "\tfor ((i = 1; i < COMP_CWORD; i++)); do\n"
	             "\t\t[[ ${COMP_WORDS[i]} == -* ]] && continue\n"
	             "\t\tif [[ -z $verb ]]; then\n"
	             "\t\t\tverb=${COMP_WORDS[i]}\n"
	             "\t\telif [[ -z $sub ]]; then\n"
	             "\t\t\tsub=${COMP_WORDS[i]}\n"
	             "\t\tfi\n"
	             "\tdone\n"
	             "\tcase \"$verb $sub\" in\n"
	             "\t' ')\n\t\tflags='--help --version'\n\t\tsubs='");
	print_commands(p);
	(void)printf("'\n\t\t;;\n");
	print_cases(p);
	(void)printf("\tesac\n"
	             "\tif [[ $cur == -* ]]; then\n"
	             "\t\tmapfile -t COMPREPLY < <(compgen -W \"$flags\" -- \"$cur\")\n"
	             "\telif [[ -z $sub && -n $subs ]]; then\n"
	             "\t\tmapfile -t COMPREPLY < <(compgen -W \"$subs\" -- \"$cur\")\n"
	             "\tfi\n"
	             "}\n"
	             "complete -o bashdefault -o default -F ");
	print_function_name(p);
	(void)printf(" %s\n", p->program);
}

static void print_zsh_completion(const struct cli_help *p)
{
	(void)printf("#compdef %s\n# Completion of %s for zsh; generated by `%s completion zsh`.\n",
	             p->program, p->program, p->program);
	print_function_name(p);
	(void)printf("() {\n"
	             "\tlocal verb='' sub='' flags='' subs='' i\n"
	             "\tfor ((i = 2; i < CURRENT; i++)); do\n"
	             "\t\t[[ ${words[i]} == -* ]] && continue\n"
	             "\t\tif [[ -z $verb ]]; then\n"
	             "\t\t\tverb=${words[i]}\n"
	             "\t\telif [[ -z $sub ]]; then\n"
	             "\t\t\tsub=${words[i]}\n"
	             "\t\tfi\n"
	             "\tdone\n"
	             "\tcase \"$verb $sub\" in\n"
	             "\t' ')\n\t\tflags='--help --version'\n\t\tsubs='");
	print_commands(p);
	(void)printf("'\n\t\t;;\n");
	print_cases(p);
	(void)printf("\tesac\n"
	             "\tif [[ ${words[CURRENT]} == -* ]]; then\n"
	             "\t\tcompadd -- ${=flags}\n"
	             "\telif [[ -z $sub && -n $subs ]]; then\n"
	             "\t\tcompadd -- ${=subs}\n"
	             "\telse\n"
	             "\t\t_files\n"
	             "\tfi\n"
	             "}\n"
	             "if [[ ${funcstack[1]} == _%s ]]; then\n\t",
	             p->program);
	print_function_name(p);
	(void)printf(" \"$@\"\nelse\n\tcompdef ");
	print_function_name(p);
	(void)printf(" %s\nfi\n", p->program);
}

int cli_cmd_completion(struct cli *c)
{
	if (strcmp(c->args[0], "bash") == 0) {
		print_bash_completion(c->help);
		return CLI_OK;
	}
	if (strcmp(c->args[0], "zsh") == 0) {
		print_zsh_completion(c->help);
		return CLI_OK;
	}
	(void)fprintf(stderr, "%s: unsupported shell for completion; use bash or zsh\n",
	              c->program);
	return CLI_USAGE;
}
