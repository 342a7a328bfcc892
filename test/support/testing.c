#include "testing.h"

#include <assert.h>
#include <stdlib.h>

enum { TESTS_MAX = 256 };

static struct CMUnitTest tests[TESTS_MAX];
static int lines[TESTS_MAX];
static size_t n_tests;

/* The order of constructors is unspecified, so this sorts by line. */
void register_test(const char *name, CMUnitTestFunction run, const struct test_fixture *fixture,
                   int line)
{
	size_t at = n_tests++;

	assert(at < TESTS_MAX);
	for (; at > 0 && lines[at - 1] > line; at--) {
		tests[at] = tests[at - 1];
		lines[at] = lines[at - 1];
	}
	lines[at] = line;
	tests[at] = (struct CMUnitTest){.name = name, .test_func = run};
	if (fixture == NULL)
		fixture = &file_fixture;
	if (fixture != NULL) {
		tests[at].setup_func = fixture->setup;
		tests[at].teardown_func = fixture->teardown;
	}
}

void skip_all_tests(const char *reason)
{
	printf("1..0 # SKIP %s\n", reason);
	exit(EXIT_SUCCESS);
}

int main(void)
{
	int failed;

	assert(n_tests > 0);
	if (before_all_tests != NULL)
		before_all_tests();
	/* cmocka's macro would take the count from the size of the array. */
	failed = _cmocka_run_group_tests("tests", tests, n_tests, NULL, NULL);
	if (after_all_tests != NULL)
		after_all_tests();
	return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
