#include "lib/base/error.h"

#include "lib/base/alloc.h"

void error_replace_text(char **text, const char *fmt, va_list args)
{
	AUTO_BUF formatted = buf_with_limit(SIZE_MAX);

	buf_vprintf(&formatted, fmt, args);
	if (buf_text(&formatted) == NULL)
		abort_for_lack_of_memory();
	free(*text);
	*text = xstrdup(buf_text(&formatted));
}

static char *copy_text(const char *text)
{
	return text == NULL ? NULL : xstrdup(text);
}

void error_clear(struct error *error)
{
	json_decref(error->path);
	free(error->message);
	free(error->fix);
	free(error->detail);
	*error = (struct error){0};
}

enum status error_set(struct error *error, enum status code, const char *fmt, ...)
{
	char *message = NULL;
	va_list args;

	va_start(args, fmt);
	error_replace_text(&message, fmt, args);
	va_end(args);
	error_clear(error);
	*error = (struct error){.code = code, .message = message};
	return code;
}

void error_set_fix(struct error *error, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	error_replace_text(&error->fix, fmt, args);
	va_end(args);
}

void error_set_detail(struct error *error, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	error_replace_text(&error->detail, fmt, args);
	va_end(args);
}

void error_copy(struct error *error, const struct error *source)
{
	const struct error copy = {
	    source->code,           json_deep_copy(source->path), copy_text(source->message),
	    copy_text(source->fix), copy_text(source->detail),    source->line};

	error_clear(error);
	*error = copy;
}

char *error_text(const struct error *error, enum error_reader reader)
{
	const char *message = error->message == NULL ? "" : error->message;
	const bool has_detail = error->detail != NULL && reader == ERROR_FOR_OPERATOR;
	char *cause = has_detail ? xasprintf("%s; %s", message, error->detail) : xstrdup(message);
	char *text;

	if (error->fix == NULL || error->fix[0] == '\0')
		return cause;
	text = xasprintf("%s; %s", cause, error->fix);
	free(cause);
	return text;
}

void error_format(const struct error *error, enum error_reader reader, char *text, size_t size)
{
	char *whole = error_text(error, reader);

	(void)snprintf(text, size, "%s", whole);
	free(whole);
}
