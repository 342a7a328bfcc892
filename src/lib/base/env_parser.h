/* Parser for files of NAME=value lines.
 *
 * It skips only blank lines and comments, which start with # or ;. Every other line is either an
 * assignment or a problem, so nothing is dropped or cut short unnoticed. Lines end with LF, CRLF or
 * CR. A value may be in single or double quotes. Variables are never expanded. */
#ifndef LIB_BASE_ENV_PARSER_H
#define LIB_BASE_ENV_PARSER_H

enum env_syntax {
	/* What systemd and our scripts read in the same way. What looks like an expansion is a
	 * problem, except in single quotes. So is a backslash that systemd takes for an escape, and
	 * an unquoted value with a comment, another assignment, typographic quotes or invisible
	 * outer spaces. */
	ENV_SYNTAX_PLAIN,
	/* The .env files of editors. They add `export`, blanks around =, dots and hyphens in names,
	 * trailing comments, backquotes, quoted values of several lines, and the escapes \n, \" and
	 * \\ in double quotes. */
	ENV_SYNTAX_DOTENV,
};

/* Set the first two members and zero the others, which describe the current line. */
struct env_parser {
	const char *rest; /* the text that has not been parsed; borrowed */
	enum env_syntax syntax;
	unsigned lines_consumed;
	unsigned line;       /* where the assignment starts, from 1 */
	const char *problem; /* static cause and fix, which never quote the file; or NULL */
	char *name;          /* valid if there is no problem, until the next call */
	char *value;         /* likewise */
};

/* Advance to the next assignment or problem. Returns false at the end of the text, where the parser
 * owns no memory. */
bool env_parser_next(struct env_parser *parser);

/* Release the current assignment, for a caller that stops before the end. */
void env_parser_close(struct env_parser *parser);

#endif
