/* The launcher's strings and its fatal errors. It never frees memory, because it soon executes. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "upstream/sandbox/internal.h"

/* The child's copy closes in execve(), so the command cannot use it. */
static int refusal_fd = -1;

bool launcher_watch_child(void)
{
	refusal_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	return refusal_fd >= 0;
}

bool launcher_child_has_refused(void)
{
	eventfd_t count;

	return eventfd_read(refusal_fd, &count) == 0;
}

void launcher_refuse(enum sandbox_refusal refusal, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	(void)fputs("sandbox: ", stderr);
	(void)vfprintf(stderr, fmt, args);
	(void)fputc('\n', stderr);
	va_end(args);
	if (refusal_fd >= 0)
		(void)eventfd_write(refusal_fd, 1);
	_exit((int)refusal);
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
