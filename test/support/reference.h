/* Checks that a generated reference document in doc/ is up to date. */
#ifndef SUPPORT_REFERENCE_H
#define SUPPORT_REFERENCE_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "testing.h"

enum { REFERENCE_BYTES_MAX = 1 << 20 };

/* Fail the test unless the file named by the environment variable env_var equals the output of
 * generate(). command is the shell command that the failure message suggests for regenerating the
 * file. */
static inline void assert_reference(const char *variable, void (*make)(struct buf *b),
                                    const char *command)
{
	const char *path = getenv(variable);
	FILE *f = path == NULL ? NULL : fopen(path, "re");
	struct buf made;
	struct buf found;
	int c;

	if (f == NULL)
		fail_msg("%s names no file", variable);
	buf_init(&made, REFERENCE_BYTES_MAX);
	buf_init(&found, REFERENCE_BYTES_MAX);
	make(&made);
	while ((c = fgetc(f)) != EOF)
		buf_u8(&found, (uint8_t)c);
	(void)fclose(f);
	assert_non_null(buf_text(&made));
	assert_non_null(buf_text(&found));
	if (strcmp(buf_text(&made), buf_text(&found)) != 0)
		fail_msg("it is another one; run: %s > %s", command, path);
	buf_close(&made);
	buf_close(&found);
}

#endif
