/* Common header for unit tests. It includes cmocka and its prerequisites. */
#ifndef SUPPORT_TESTING_H
#define SUPPORT_TESTING_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

/* cmocka.h requires the four headers above. */
#include <cmocka.h>

/* Define a cmocka test function. The state parameter is marked unused because most tests do not
 * need it. */
#define TEST(name) static void name(void **state __attribute__((unused)))

#define RUN_TESTS(tests) cmocka_run_group_tests((tests), NULL, NULL)

#endif
