#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "lib/os/reverse_lines.h"
#include "testing.h"

static void append_text(const char *path, const char *text)
{
	FILE *file = fopen(path, "ae");

	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
}

static bool take_first_byte(void *arg, struct bytes_view line)
{
	*(int *)arg = line.at[0];
	return false;
}

/* Return the first byte of the next line, 0 at the end, or a negative errno value. */
static int read_next(struct log_position *position)
{
	int byte = 0;
	const int error = reverse_lines_read("log", 2, position, take_first_byte, &byte);

	return error == ECANCELED ? byte : -error;
}

TEST(a_position_survives_appends_and_rotation)
{
	char directory[] = "/tmp/erlmcp-lines-XXXXXX";
	struct log_position position = {0};

	assert_non_null(mkdtemp(directory));
	assert_int_equal(chdir(directory), 0);
	append_text("log.1", "a\n");
	append_text("log", "b\nc\n");
	assert_int_equal(read_next(&position), 'c');
	append_text("log", "d\n");
	assert_int_equal(rename("log.1", "log.2"), 0);
	assert_int_equal(rename("log", "log.1"), 0);
	append_text("log", "e\n");
	assert_int_equal(read_next(&position), 'b');
	assert_int_equal(read_next(&position), 'a');
	assert_int_equal(read_next(&position), 0);
	assert_int_equal(unlink("log.2"), 0);
	assert_int_equal(read_next(&position), -ESTALE);
	assert_int_equal(unlink("log.1"), 0);
	assert_int_equal(unlink("log"), 0);
	assert_int_equal(chdir("/"), 0);
	assert_int_equal(rmdir(directory), 0);
}
