/* Common header for C tests. It includes cmocka and its prerequisites.
 *
 * A test file has no main(). Its tests register themselves, and run in the order of their lines. */
#ifndef SUPPORT_TESTING_H
#define SUPPORT_TESTING_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

/* cmocka.h requires the headers above. */
#include <cmocka.h>

/* Functions that run before and after a test, as in cmocka. Either may be NULL. */
struct test_fixture {
	CMFixtureFunction setup;
	CMFixtureFunction teardown;
};

/* Define a test, whose body follows. It receives `void **state` from the fixture. */
#define TEST(name) DEFINE_TEST(name, NULL)

/* Set the fixture of every TEST() in this file. */
#define TEST_FIXTURE(setup, teardown) const struct test_fixture file_fixture = {setup, teardown}

/* Define a test that has its own fixture instead. */
#define TEST_WITH(name, setup, teardown) \
	DEFINE_TEST(name, (&(struct test_fixture){setup, teardown}))

/* Define a function that runs once, before the first test or after the last. Its body follows. */
#define BEFORE_ALL_TESTS() void before_all_tests(void)
#define AFTER_ALL_TESTS()  void after_all_tests(void)

/* Report that this host cannot run the program's tests, and exit. Call it in BEFORE_ALL_TESTS().
 * Some versions of cmocka report their own skip() as a failure. */
[[noreturn]] void skip_all_tests(const char *reason);

/* The rest is for the macros above. A file need not define the weak symbols. */
extern const struct test_fixture file_fixture __attribute__((weak));
void before_all_tests(void) __attribute__((weak));
void after_all_tests(void) __attribute__((weak));
void register_test(const char *name, CMUnitTestFunction run, const struct test_fixture *fixture,
                   int line);

#define DEFINE_TEST(name, fixture)                                     \
	static void name(void **state);                                \
	__attribute__((constructor)) static void register_##name(void) \
	{                                                              \
		register_test(#name, name, fixture, __LINE__);         \
	}                                                              \
	static void name(void **state __attribute__((unused)))

#endif
