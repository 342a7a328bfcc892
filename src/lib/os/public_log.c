#include "lib/os/public_log.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/os/modules.h"

enum { PHRASES_MAX = 128 };

static const char *phrases[PHRASES_MAX];
static size_t n_phrases;
static char lines[PUBLIC_LOG_LINES][PUBLIC_LOG_LINE_MAX];
static atomic_size_t lines_added;

void public_allow(const char *phrase)
{
	if (n_phrases < PHRASES_MAX)
		phrases[n_phrases++] = phrase;
}

static bool is_constant(const char *text)
{
	uintptr_t offset;

	modules_load();
	return modules_find((uintptr_t)text, &offset) != NULL;
}

static void append_string(struct buf *b, const char *text, size_t max_len)
{
	const size_t len = text == NULL ? 0 : strnlen(text, max_len);

	if (len == 0)
		return;
	if (is_constant(text)) {
		buf_bytes(b, text, len);
		return;
	}
	for (size_t i = 0; i < n_phrases; i++) {
		const size_t end = strlen(phrases[i]);

		if (end <= len && memcmp(text, phrases[i], end) == 0 &&
		    (end == len || text[end] == ':')) {
			buf_printf(b, "%s%s", phrases[i], end == len ? "" : ": " PUBLIC_OMITTED);
			return;
		}
	}
	buf_printf(b, PUBLIC_OMITTED);
}

void public_append(struct buf *b, const char *text)
{
	append_string(b, text, PTRDIFF_MAX);
}

/* Consume the width or precision at *at, and return it. */
static int read_count(const char **at, va_list *args)
{
	const char *start = *at;

	*at += strspn(start, "*0123456789");
	return *start == '*' ? va_arg(*args, int) : (int)strtol(start, NULL, 10);
}

/* Append the conversion that follows a percent sign. Returns the rest of the format, which is empty
 * after an unknown conversion, because the remaining arguments cannot be located. */
static const char *append_conversion(struct buf *b, const char *at, va_list *args)
{
	int precision = -1;
	bool wide;

	static_assert(sizeof(size_t) == sizeof(long long), "%zu, %lu and %llu are read alike");
	at += strspn(at, "-+ #0");
	(void)read_count(&at, args);
	if (*at == '.') {
		at++;
		precision = read_count(&at, args);
	}
	wide = strspn(at, "lzjt") > 0;
	at += strspn(at, "hlzjt");
	switch (*at) {
	case '%':
		buf_u8(b, '%');
		break;
	case 's':
		append_string(b, va_arg(*args, const char *),
		              precision < 0 ? PTRDIFF_MAX : (size_t)precision);
		break;
	case 'd':
		buf_printf(b, "%lld", wide ? va_arg(*args, long long) : va_arg(*args, int));
		break;
	case 'u':
	case 'x':
		buf_printf(b, *at == 'u' ? "%llu" : "%llx",
		           wide ? va_arg(*args, unsigned long long) : va_arg(*args, unsigned));
		break;
	case 'f':
		buf_printf(b, "%.*f", precision, va_arg(*args, double));
		break;
	default:
		buf_printf(b, PUBLIC_OMITTED);
		return "";
	}
	return at + 1;
}

void public_vprintf(struct buf *b, const char *format, va_list args)
{
	const char *at = is_constant(format) ? format : PUBLIC_OMITTED;
	va_list copy;

	va_copy(copy, args);
	while (*at != '\0') {
		if (*at == '%')
			at = append_conversion(b, at + 1, &copy);
		else
			buf_u8(b, (uint8_t)*at++);
	}
	va_end(copy);
}

void public_log_add(const void *line, size_t len)
{
	(void)snprintf(lines[lines_added++ % PUBLIC_LOG_LINES], PUBLIC_LOG_LINE_MAX, "%.*s",
	               (int)len, (const char *)line);
}

const char *public_log_line(size_t index)
{
	return lines[(lines_added + index) % PUBLIC_LOG_LINES];
}
