#include "node/cli/hints.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/alloc.h"

#define SHORT_HINT    "`erlmcp"
#define LONG_HINT     "`erlmcp-admin"
#define SAFE_IN_SHELL "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-./@:+,"

struct hint_filter {
	FILE *destination;
	const char *dir;
	size_t matched; /* the output so far ends with this many bytes of LONG_HINT */
};

static void write_shell_word(FILE *stream, const char *word)
{
	if (word[strspn(word, SAFE_IN_SHELL)] == '\0') {
		(void)fputs(word, stream);
		return;
	}
	(void)fputc('\'', stream);
	for (; *word != '\0'; word++) {
		if (*word == '\'')
			(void)fputs("'\\''", stream);
		else
			(void)fputc(*word, stream);
	}
	(void)fputc('\'', stream);
}

static ssize_t write_filtered(void *arg, const char *text, size_t len)
{
	struct hint_filter *filter = arg;
	size_t written = 0;

	for (size_t i = 0; i < len; i++) {
		const bool follows_program =
		    filter->matched == strlen(SHORT_HINT) || filter->matched == strlen(LONG_HINT);

		/* Wrapped text may have a line break there. */
		if (follows_program && (text[i] == ' ' || text[i] == '\n')) {
			written += fwrite(text + written, 1, i - written, filter->destination);
			(void)fputs(" --dir ", filter->destination);
			write_shell_word(filter->destination, filter->dir);
		}
		if (filter->matched < strlen(LONG_HINT) && text[i] == LONG_HINT[filter->matched])
			filter->matched++;
		else
			filter->matched = text[i] == LONG_HINT[0] ? 1 : 0;
	}
	written += fwrite(text + written, 1, len - written, filter->destination);
	return fflush(filter->destination) == 0 ? (ssize_t)written : 0;
}

static FILE *open_filter(struct hint_filter *filter, int buffering)
{
	FILE *stream = fopencookie(filter, "w", (cookie_io_functions_t){.write = write_filtered});

	if (stream == NULL)
		abort_for_lack_of_memory();
	(void)setvbuf(stream, NULL, buffering, 0);
	return stream;
}

void hints_add_directory(const char *dir, bool in_stdout)
{
	static struct hint_filter errors;
	static struct hint_filter output;

	errors = (struct hint_filter){.destination = stderr, .dir = dir};
	stderr = open_filter(&errors, _IONBF);
	if (!in_stdout)
		return;
	output = (struct hint_filter){.destination = stdout, .dir = dir};
	stdout = open_filter(&output, _IOLBF);
}
