/* Checks that a generated reference document in doc/ is up to date. */
#ifndef SUPPORT_REFERENCE_H
#define SUPPORT_REFERENCE_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "testing.h"

enum { REFERENCE_BYTES_MAX = 1 << 20 };

/* Fail the test unless the file named by the environment variable env_var equals the output of
 * generate(). command is the shell command that the failure message suggests for regenerating the
 * file. */
static inline void assert_doc_up_to_date(const char *env_var, void (*generate)(struct buf *b),
                                         const char *command)
{
	const char *path = getenv(env_var);
	FILE *f = path == NULL ? NULL : fopen(path, "re");
	struct buf expected;
	struct buf actual;
	int c;

	if (f == NULL)
		fail_msg("%s does not name a readable file", env_var);
	buf_init(&expected, REFERENCE_BYTES_MAX);
	buf_init(&actual, REFERENCE_BYTES_MAX);
	generate(&expected);
	while ((c = fgetc(f)) != EOF)
		buf_u8(&actual, (uint8_t)c);
	(void)fclose(f);
	assert_non_null(buf_text(&expected));
	assert_non_null(buf_text(&actual));
	if (strcmp(buf_text(&expected), buf_text(&actual)) != 0)
		fail_msg("the reference file is out of date; run: %s > %s", command, path);
	buf_close(&expected);
	buf_close(&actual);
}

#endif
