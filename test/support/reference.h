/* Checks that a generated reference document in doc/ is up to date. */
#ifndef SUPPORT_REFERENCE_H
#define SUPPORT_REFERENCE_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "testing.h"

enum { REFERENCE_BYTES_MAX = 1 << 20 };

/* Fail the test unless the file named by the environment variable env_var ends with the output of
 * generate(). That output starts with a heading, and the text before that heading is not checked.
 * command is the shell command that the failure message suggests for regenerating the rest. */
static inline void assert_doc_up_to_date(const char *env_var, void (*generate)(struct buf *b),
                                         const char *command)
{
	const char *path = getenv(env_var);
	FILE *f = path == NULL ? NULL : fopen(path, "re");
	struct buf expected;
	struct buf actual;
	const char *generated;
	char *heading;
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
	heading = strndup(buf_text(&expected), strcspn(buf_text(&expected), "\n"));
	assert_non_null(heading);
	generated = strstr(buf_text(&actual), heading);
	if (generated == NULL || strcmp(buf_text(&expected), generated) != 0)
		fail_msg(
		    "%s is out of date; replace everything from \"%s\" on with the output of `%s`",
		    path, heading, command);
	free(heading);
	buf_close(&expected);
	buf_close(&actual);
}

#endif
