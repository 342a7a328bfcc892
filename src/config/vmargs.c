#include "config/vmargs.h"

#include <assert.h>
#include <string.h>

#include "config/limits.h"

struct lexer {
	const char *pos;
	const char *end;
	unsigned line;
	unsigned column;
	char *word; /* current word; large enough for the entire input */
	size_t word_len;
	struct vmargs_error *error;
};

static enum status set_error(struct lexer *s, enum status st, unsigned line, unsigned column,
                             const char *message)
{
	s->error->line = line;
	s->error->column = column;
	s->error->message = message;
	return st;
}

static void advance(struct lexer *s)
{
	assert(s->pos < s->end);
	if (*s->pos == '\n') {
		s->line++;
		s->column = 1;
	} else {
		s->column++;
	}
	s->pos++;
}

static bool is_space(char c)
{
	return c == ' ' || c == '\t' || c == '\r' || c == '\n' || c == '\v' || c == '\f';
}

static void append_char(struct lexer *s)
{
	s->word[s->word_len++] = *s->pos;
	advance(s);
}

static enum status scan_quoted(struct lexer *s)
{
	const unsigned line = s->line;
	const unsigned column = s->column;
	const char quote = *s->pos;

	advance(s);
	while (s->pos < s->end && *s->pos != quote)
		append_char(s);
	if (s->pos == s->end)
		return set_error(s, ST_MALFORMED, line, column,
		                 "unterminated quote: close it on the same line");
	advance(s);
	return ST_OK;
}

/* Scan one word, up to whitespace, a comment or the end of the input. */
static enum status scan_word(struct lexer *s)
{
	enum status st;

	s->word_len = 0;
	while (s->pos < s->end && !is_space(*s->pos) && *s->pos != '#') {
		if (*s->pos == '"' || *s->pos == '\'') {
			st = scan_quoted(s);
			if (st != ST_OK)
				return st;
		} else {
			if (*s->pos == '\\' && s->pos + 1 < s->end)
				advance(s);
			append_char(s);
		}
	}
	return ST_OK;
}

static void skip_blank(struct lexer *s)
{
	while (s->pos < s->end) {
		if (*s->pos == '#') {
			while (s->pos < s->end && *s->pos != '\n')
				advance(s);
		} else if (is_space(*s->pos)) {
			advance(s);
		} else {
			return;
		}
	}
}

/* A flag is an unquoted - or + followed by a nondigit, so -1 is a value. */
static bool is_flag(const char *text, bool unquoted)
{
	if (!unquoted || (text[0] != '-' && text[0] != '+') || text[1] == '\0')
		return false;
	return !(text[1] >= '0' && text[1] <= '9');
}

static enum status add_word(struct lexer *s, struct arena *a, struct vmargs *v,
                            struct vmargs_word *slot)
{
	const bool unquoted = *s->pos != '"' && *s->pos != '\'' && *s->pos != '\\';
	enum status st;

	slot->line = s->line;
	slot->column = s->column;
	st = scan_word(s);
	if (st != ST_OK)
		return st;
	slot->text = arena_copy(a, s->word, s->word_len);
	if (slot->text == NULL)
		return set_error(s, ST_NOMEM, slot->line, slot->column, status_text(ST_NOMEM));
	slot->is_flag = is_flag(slot->text, unquoted);
	if (v->n == 0 && !slot->is_flag)
		return set_error(s, ST_MALFORMED, slot->line, slot->column,
		                 "expected a flag, found a value: start the line with a flag such "
		                 "as -name, -setcookie or -kernel, or with # if it is a comment");
	v->n++;
	return ST_OK;
}

static enum status reject_nul_bytes(struct lexer *s)
{
	const char *nul = memchr(s->pos, '\0', (size_t)(s->end - s->pos));

	if (nul == NULL)
		return ST_OK;
	while (s->pos < nul)
		advance(s);
	return set_error(s, ST_MALFORMED, s->line, s->column,
	                 "unexpected NUL byte: vm.args must be a plain text file");
}

enum status vmargs_parse(struct arena *a, const char *text, size_t len, struct vmargs *ret,
                         struct vmargs_error *error)
{
	struct lexer s = {text, text + len, 1, 1, NULL, 0, error};
	struct vmargs v = {NULL, 0};
	enum status st = reject_nul_bytes(&s);

	if (st != ST_OK)
		return st;
	s.word = arena_alloc(a, len + 1);
	v.words = arena_alloc(a, VMARGS_WORDS_MAX * sizeof *v.words);
	if (s.word == NULL || v.words == NULL)
		return set_error(&s, ST_NOMEM, 1, 1, status_text(ST_NOMEM));
	for (skip_blank(&s); s.pos < s.end; skip_blank(&s)) {
		if (v.n == VMARGS_WORDS_MAX)
			return set_error(&s, ST_LIMIT, s.line, s.column,
			                 "too many words in vm.args: shorten the file");
		st = add_word(&s, a, &v, &v.words[v.n]);
		if (st != ST_OK)
			return st;
	}
	*ret = v;
	return ST_OK;
}

size_t vmargs_next_flag(const struct vmargs *v, size_t i)
{
	bool extra;

	assert(i < v->n);
	extra = strcmp(v->words[i].text, "-extra") == 0;
	for (i++; i < v->n; i++) {
		if (!extra && v->words[i].is_flag)
			break;
	}
	return i;
}
