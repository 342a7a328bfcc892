#include "lib/base/env_parser.h"

#include <ctype.h>
#include <regex.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/patterns.h"
#include "lib/base/text.h"

#define BLANKS    " \t"
#define LINE_ENDS "\r\n"

#define EXPANSION_PROBLEM                                                                          \
	"nothing is expanded in this file; write the value itself, or put it in single quotes if " \
	"it is meant literally"
#define BACKSLASH_PROBLEM \
	"systemd would drop a backslash in the value; put the value in single quotes, on one line"
#define TYPOGRAPHIC_QUOTE "(\u2018|\u2019|\u201a|\u201c|\u201d|\u201e|\u00ab|\u00bb)"

/* A $ in the middle of a word, as in a password, matches none of these. */
static const char expansion_pattern[] =
    "[$][{][A-Za-z_][^}]*[}]"                         /* ${NAME}, ${file:PATH} */
    "|[$][(][A-Za-z</][^)]*[)]|^`.*`$"                /* $(command), `command` */
    "|^[$][A-Za-z_][A-Za-z0-9_]*(/|$)|^~/"            /* $name, $name/path, ~/path */
    "|(^|[ /:@,=-])[$][A-Z_][A-Z0-9_]+([ /:@,.-]|$)"; /* node@$HOST, /bin:$PATH */

/* What an unquoted value of the plain syntax must not look like. */
static const struct {
	const char *pattern;
	const char *problem;
} unquoted_mistakes[] = {
    {expansion_pattern, EXPANSION_PROBLEM},
    {"[ \t];|;[ \t]|[ \t]//[ \t]|\u00a0#",
     "a comment or another assignment must be on its own line; move it, or quote the value if all "
     "of this belongs to it"},
    /* Padded base64, as in "Basic dXNlcg==", is not such a name. */
    {"[ \t]([A-Z_][A-Z0-9_]*|[a-z]+_[a-z_]+)=",
     "each assignment must be on its own line; split the line, or quote the value if all of this "
     "belongs to it"},
    {"^" TYPOGRAPHIC_QUOTE "|" TYPOGRAPHIC_QUOTE "$",
     "the value has typographic quotes; replace them with ', or put it in single quotes if they "
     "belong to it"},
    {"[\\]", BACKSLASH_PROBLEM},
};

static const char *skip_blanks(const char *at)
{
	return at + strspn(at, BLANKS);
}

static bool is_line_end(char c)
{
	return c == '\0' || c == '\r' || c == '\n';
}

static bool matches(const char *value, const char *pattern)
{
	regex_t compiled;
	bool is_match;

	if (regcomp(&compiled, pattern, REG_EXTENDED | REG_NOSUB) != 0)
		abort_for_lack_of_memory();
	is_match = regexec(&compiled, value, 0, NULL, 0) == 0;
	regfree(&compiled);
	return is_match;
}

/* Return whether the value starts or ends with a space, such as U+00A0. */
static bool has_outer_space(const char *value)
{
	return pattern_trimmed_length(value) < strlen(value) || pattern_space_width(value) > 0;
}

/* --- Values: each function returns NULL, or the problem -------------------------------------- */

static const char *parse_unquoted(struct env_parser *parser, const char *start)
{
	const char *end = start;
	bool has_comment;

	/* start follows "=" or a blank, so it has a predecessor. */
	while (!is_line_end(*end) && !(*end == '#' && isblank((unsigned char)*(end - 1))))
		end++;
	has_comment = *end == '#';
	while (end > start && isblank((unsigned char)*(end - 1)))
		end--;
	parser->value = xstrndup(start, (size_t)(end - start));
	if (parser->syntax == ENV_SYNTAX_DOTENV)
		return NULL;
	if (has_comment)
		return "a comment must be on its own line; move it, or quote a value that contains "
		       "\" #\"";
	for (size_t i = 0; i < ARRAY_LEN(unquoted_mistakes); i++) {
		if (matches(parser->value, unquoted_mistakes[i].pattern))
			return unquoted_mistakes[i].problem;
	}
	if (has_outer_space(parser->value))
		return "the value starts or ends with an invisible space, such as U+00A0; remove "
		       "it, or quote the value if that belongs to it";
	return NULL;
}

static bool is_escape(const struct env_parser *parser, char quote, const char *at)
{
	if (parser->syntax != ENV_SYNTAX_DOTENV || quote != '"' || at[0] != '\\')
		return false;
	return at[1] == 'n' || at[1] == '"' || at[1] == '\\';
}

/* Return the quote that closes the one at open, or NULL. */
static const char *find_closing_quote(const struct env_parser *parser, const char *open)
{
	for (const char *at = open + 1; *at != '\0'; at += is_escape(parser, *open, at) ? 2 : 1) {
		if (*at == *open)
			return at;
		if (parser->syntax == ENV_SYNTAX_PLAIN && is_line_end(*at))
			break;
	}
	return NULL;
}

/* Return the text between two quotes, with LF for each line end. The caller frees it. */
static char *unquote(const struct env_parser *parser, const char *open, const char *close)
{
	char *value = xcalloc((size_t)(close - open), 1);
	size_t len = 0;

	for (const char *at = open + 1; at < close; at++) {
		if (is_escape(parser, *open, at)) {
			at++;
			value[len++] = (char)(*at == 'n' ? '\n' : *at);
		} else if (!text_starts_with(at, "\r\n")) {
			value[len++] = (char)(*at == '\r' ? '\n' : *at);
		}
	}
	return value;
}

/* If the value is complete, *ret_last is its closing quote. */
static const char *parse_quoted(struct env_parser *parser, const char *open, const char **ret_last)
{
	const char *close = find_closing_quote(parser, open);
	const char *after;

	if (close == NULL)
		return "the value has no closing quote; add it";
	after = skip_blanks(close + 1);
	if (*after == '#' && parser->syntax == ENV_SYNTAX_PLAIN)
		return "a comment must be on its own line; move it";
	if (*after != '#' && !is_line_end(*after))
		return "text follows the closing quote; enclose a value that contains quotes in "
		       "the "
		       "other kind of quotes";
	parser->value = unquote(parser, open, close);
	*ret_last = close;
	if (parser->syntax == ENV_SYNTAX_DOTENV || *open != '"')
		return NULL;
	/* A shell expands between double quotes too. */
	if (matches(parser->value, expansion_pattern))
		return EXPANSION_PROBLEM;
	/* There, systemd keeps a backslash before any other character. */
	if (matches(parser->value, "[\\]([\\`$]|$)"))
		return BACKSLASH_PROBLEM;
	return NULL;
}

/* --- Lines ----------------------------------------------------------------------------------- */

static size_t name_length(const struct env_parser *parser, const char *name)
{
	const char *punctuation = parser->syntax == ENV_SYNTAX_DOTENV ? "_.-" : "_";
	size_t len = 0;

	while (isalnum((unsigned char)name[len]) ||
	       (name[len] != '\0' && strchr(punctuation, name[len]) != NULL))
		len++;
	return len;
}

/* Returns NULL or the problem. *ret_last is advanced if the value ends on a later line. */
static const char *parse_assignment(struct env_parser *parser, const char *name,
                                    const char **ret_last)
{
	const bool is_dotenv = parser->syntax == ENV_SYNTAX_DOTENV;
	const char *equals;
	const char *value;
	size_t len;

	if (text_starts_with(name, "export ") || text_starts_with(name, "export\t")) {
		if (!is_dotenv)
			return "`export` is not supported; write NAME=value";
		name = skip_blanks(name + strlen("export"));
	}
	len = name_length(parser, name);
	equals = skip_blanks(name + len);
	if (len == 0 || *equals != '=')
		return "it is not an assignment; write NAME=value, or start a comment with #";
	value = skip_blanks(equals + 1);
	if (!is_dotenv && (equals != name + len || (value != equals + 1 && !is_line_end(*value))))
		return "there is a space next to \"=\"; write NAME=value";
	parser->name = xstrndup(name, len);
	if (*value == '"' || *value == '\'' || (is_dotenv && *value == '`'))
		return parse_quoted(parser, value, ret_last);
	return parse_unquoted(parser, value);
}

/* line is blank or a comment. Returns NULL or the problem. */
static const char *check_comment(const struct env_parser *parser, const char *line)
{
	const size_t len = strcspn(line, LINE_ENDS);

	if (parser->syntax == ENV_SYNTAX_DOTENV || len == 0 || line[len - 1] != '\\')
		return NULL;
	return "the comment ends with a backslash, so systemd before version 254 would skip the "
	       "next "
	       "line; remove the backslash";
}

/* Consume all lines up to and including the one that contains last. */
static void consume_lines(struct env_parser *parser, const char *last)
{
	do {
		parser->rest += strcspn(parser->rest, LINE_ENDS);
		if (text_starts_with(parser->rest, "\r\n"))
			parser->rest++;
		if (*parser->rest != '\0')
			parser->rest++;
		parser->lines_consumed++;
	} while (parser->rest <= last && *parser->rest != '\0');
}

bool env_parser_next(struct env_parser *parser)
{
	env_parser_close(parser);
	while (*parser->rest != '\0') {
		const char *start = skip_blanks(parser->rest);
		const bool is_empty = is_line_end(*start) || *start == '#' || *start == ';';
		const char *last = start;

		parser->line = parser->lines_consumed + 1;
		parser->problem = is_empty ? check_comment(parser, start)
		                           : parse_assignment(parser, start, &last);
		consume_lines(parser, last);
		if (!is_empty || parser->problem != NULL)
			return true;
	}
	return false;
}

void env_parser_close(struct env_parser *parser)
{
	free(parser->name);
	free(parser->value);
	parser->name = NULL;
	parser->value = NULL;
}
