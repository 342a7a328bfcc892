/* Common header for unit tests. It includes cmocka and its prerequisites. */
#ifndef SUPPORT_TESTING_H
#define SUPPORT_TESTING_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

/* cmocka.h requires the headers above. */
#include <cmocka.h>

/* Define a cmocka test function. The state parameter is marked unused because most tests do not
 * need it. */
#define TEST(name) static void name(void **state __attribute__((unused)))

#define RUN_TESTS(tests) cmocka_run_group_tests((tests), NULL, NULL)

/* Report that this host cannot run the program's tests, and return the exit code for main(). Some
 * versions of cmocka report their own skip() as a failure. */
static inline int skip_all_tests(const char *reason)
{
	printf("1..0 # SKIP %s\n", reason);
	return 0;
}

#endif
