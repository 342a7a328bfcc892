/* The launcher's strings and its fatal errors. It never frees memory, because it soon executes. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "upstream/sandbox/internal.h"

void launcher_fail(const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	(void)fputs("sandbox: ", stderr);
	(void)vfprintf(stderr, fmt, args);
	(void)fputc('\n', stderr);
	va_end(args);
	_exit(EXIT_CANNOT_EXECUTE);
}

char *launcher_format(const char *fmt, ...)
{
	va_list args;
	char *text;
	int len;

	va_start(args, fmt);
	len = vasprintf(&text, fmt, args);
	va_end(args);
	if (len < 0)
		launcher_fail("out of memory");
	return text;
}

void string_list_add(struct string_list *list, char *item)
{
	list->items = (char **)reallocarray((void *)list->items, list->n + 2, sizeof *list->items);
	if (list->items == NULL)
		launcher_fail("out of memory");
	list->items[list->n++] = item;
	list->items[list->n] = NULL;
}
