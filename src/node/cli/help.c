#include "node/cli/help.h"

#include <stdio.h>
#include <string.h>

enum { WIDTH = 80, INDENT = 6, COMMAND_NAME_SIZE = 96 };

/* Advance *s past whitespace and return the length of the next word, or 0 at the end of the
 * string. */
static size_t next_word(const char **s)
{
	*s += strspn(*s, " \n");
	return strcspn(*s, " \n");
}

/* Print s to out, word-wrapped to WIDTH columns, with each line indented by indent spaces. */
static void print_wrapped(FILE *out, const char *s, size_t indent)
{
	size_t column = 0;
	size_t len;

	while ((len = next_word(&s)) > 0) {
		if (column > 0 && column + 1 + len > WIDTH) {
			(void)fprintf(out, "\n");
			column = 0;
		}
		if (column == 0)
			(void)fprintf(out, "%*s%.*s", (int)indent, "", (int)len, s);
		else
			(void)fprintf(out, " %.*s", (int)len, s);
		column += len + (column == 0 ? indent : 1);
		s += len;
	}
	(void)fprintf(out, "\n");
}

void cli_print_usage_error(const struct cli *c, const struct cli_command *cmd)
{
	(void)fprintf(stderr, "usage: %s %s %s\n", c->program, cmd->name, cmd->args);
	print_wrapped(stderr, cmd->help, 2);
}

void cli_print_command_help(const char *name, const char *args, const char *help)
{
	(void)printf("  %s%s%s\n", name, args[0] == '\0' ? "" : " ", args);
	print_wrapped(stdout, help, INDENT);
}

static void subcommand_full_name(const struct cli_subcommand *sub, char ret[COMMAND_NAME_SIZE])
{
	(void)snprintf(ret, COMMAND_NAME_SIZE, "%s %s", sub->parent, sub->name);
}

int cli_cmd_help(struct cli *c, int argc, char **argv)
{
	const struct cli_help *p = c->help;
	char name[COMMAND_NAME_SIZE];

	(void)argc;
	(void)argv;
	(void)printf("usage: %s [--KEY VALUE...] COMMAND [ARGUMENT...]\n\n", p->program);
	for (size_t i = 0; i < p->n_commands; i++)
		cli_print_command_help(p->commands[i].name, p->commands[i].args,
		                       p->commands[i].help);
	for (const struct cli_subcommand *sub = p->subcommands; sub != NULL && sub->name != NULL;
	     sub++) {
		subcommand_full_name(sub, name);
		(void)printf(sub == p->subcommands ? "\n" : "");
		cli_print_command_help(name, sub->args, sub->help);
	}
	(void)printf("\n");
	print_wrapped(stdout, p->description, 0);
	(void)printf("\nexit codes:\n");
	for (size_t i = 0; i < p->n_exit_codes; i++) {
		(void)printf("  %d\n", p->exit_codes[i].code);
		print_wrapped(stdout, p->exit_codes[i].text, INDENT);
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

static void print_roff_entry(const char *name, const char *args, const char *help)
{
	(void)printf(".TP\n.B \"%s\"\n", name);
	if (args[0] != '\0') {
		(void)printf(".br\n");
		print_roff_text(args);
		(void)printf(".br\n");
	}
	print_roff_text(help);
}

int cli_cmd_version(struct cli *c, int argc, char **argv)
{
	(void)argc;
	(void)argv;
	(void)printf("%s %s\n", c->program, ERLMCP_VERSION);
	return CLI_OK;
}

int cli_cmd_man(struct cli *c, int argc, char **argv)
{
	const struct cli_help *p = c->help;
	char name[COMMAND_NAME_SIZE];

	(void)argc;
	(void)argv;
	(void)printf(".TH \"%s\" 1 \"\" \"erlmcp %s\" \"erlmcp\"\n.SH NAME\n%s \\- ", p->program,
	             ERLMCP_VERSION, p->program);
	print_roff_text(p->summary);
	(void)printf(".SH SYNOPSIS\n.B %s\n[\\-\\-KEY VALUE...] COMMAND [ARGUMENT...]\n"
	             ".SH DESCRIPTION\n",
	             p->program);
	print_roff_text(p->description);
	(void)printf(".SH COMMANDS\n");
	for (size_t i = 0; i < p->n_commands; i++)
		print_roff_entry(p->commands[i].name, p->commands[i].args, p->commands[i].help);
	for (const struct cli_subcommand *sub = p->subcommands; sub != NULL && sub->name != NULL;
	     sub++) {
		subcommand_full_name(sub, name);
		print_roff_entry(name, sub->args, sub->help);
	}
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

static void print_flags(const struct cli_command *cmd)
{
	for (size_t i = 0; cmd->flags != NULL && cmd->flags[i] != NULL; i++)
		(void)printf("%s ", cmd->flags[i]);
	(void)printf("--help");
}

static void print_subcommands(const struct cli_help *p, const char *parent)
{
	for (const struct cli_subcommand *sub = p->subcommands; sub != NULL && sub->name != NULL;
	     sub++) {
		if (strcmp(sub->parent, parent) == 0)
			(void)printf("%s ", sub->name);
	}
}

static void print_cases(const struct cli_help *p)
{
	for (size_t i = 0; i < p->n_commands; i++) {
		(void)printf("\t%s)\n\t\tflags='", p->commands[i].name);
		print_flags(&p->commands[i]);
		(void)printf("'\n\t\tsubs='");
		print_subcommands(p, p->commands[i].name);
		(void)printf("'\n\t\t;;\n");
	}
}

static void print_commands(const struct cli_help *p)
{
	for (size_t i = 0; i < p->n_commands; i++)
		(void)printf("%s%s", i == 0 ? "" : " ", p->commands[i].name);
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
	             "\tcase $verb in\n"
	             "\t'')\n\t\tflags='--help --version'\n\t\tsubs='");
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
	             "\tcase $verb in\n"
	             "\t'')\n\t\tflags='--help --version'\n\t\tsubs='");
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

int cli_cmd_completion(struct cli *c, int argc, char **argv)
{
	(void)argc;
	if (strcmp(argv[0], "bash") == 0) {
		print_bash_completion(c->help);
		return CLI_OK;
	}
	if (strcmp(argv[0], "zsh") == 0) {
		print_zsh_completion(c->help);
		return CLI_OK;
	}
	(void)fprintf(stderr, "%s: unsupported shell for completion; use bash or zsh\n",
	              c->program);
	return CLI_USAGE;
}
