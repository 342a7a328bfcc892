/* Tests for the files of crash reports. test/operations/test_crashes.py covers their contents. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "lib/os/crash_report.h"
#include "testing.h"

TEST(last_three_reports_are_kept)
{
	char dir[] = "/tmp/erlmcp-reports-XXXXXX";
	char path[PATH_MAX];

	assert_non_null(mkdtemp(dir));
	crash_report_install(&(struct crash_report_config){.dir = dir});
	(void)snprintf(path, sizeof path, CRASH_REPORT_PATH, dir, "crash", 0);
	for (int number = 1; number <= 5; number++) {
		FILE *file = fopen(path, "w");

		assert_non_null(file);
		assert_true(fprintf(file, "%d", number) > 0);
		assert_int_equal(fclose(file), 0);
		crash_report_rotate("crash");
	}
	for (int age = 1; age <= 3; age++) {
		FILE *file;

		(void)snprintf(path, sizeof path, CRASH_REPORT_PATH, dir, "crash", age);
		file = fopen(path, "r");
		assert_non_null(file);
		assert_int_equal(fgetc(file), '6' - age);
		assert_int_equal(fclose(file), 0);
		assert_int_equal(unlink(path), 0);
	}
	assert_int_equal(rmdir(dir), 0); /* fails if there is another file */
}
