/* Fail each allocation in turn. The checker must return ST_NOMEM, leak nothing and report no
 * result. */
#include "lin/lin.h"

#include "testing.h"

#include <stdlib.h>
#include <string.h>

#include "lin/limits.h"

/* The linker redirects this project's allocations here (--wrap). Libraries are not affected. */
void *__real_malloc(size_t size);
void *__real_calloc(size_t n, size_t size);
void *__real_realloc(void *old, size_t size);
char *__real_strdup(const char *text);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t n, size_t size);
void *__wrap_realloc(void *old, size_t size);
char *__wrap_strdup(const char *text);

static unsigned fail_countdown; /* allocations until the injected failure; 0 disables it */

static bool should_fail(void)
{
	return fail_countdown > 0 && --fail_countdown == 0;
}

void *__wrap_malloc(size_t size)
{
	return should_fail() ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t n, size_t size)
{
	return should_fail() ? NULL : __real_calloc(n, size);
}

void *__wrap_realloc(void *old, size_t size)
{
	return should_fail() ? NULL : __real_realloc(old, size);
}

char *__wrap_strdup(const char *text)
{
	return should_fail() ? NULL : __real_strdup(text);
}

/* Append one successful operation on key "x" to the history. The process number is also its
 * timestamp. */
static enum status add_op(struct history *h, enum history_op_type f, int64_t process, int64_t value)
{
	struct history_op op = {.type = f};
	enum status st = history_intern_integer(h, process, &op.process);

	if (st == ST_OK)
		st = history_intern(h, "\"x\"", &op.key);
	if (st == ST_OK)
		st = history_intern_integer(h, value, &op.value);
	if (st == ST_OK)
		st = history_invoke(h, &op, process);
	if (st == ST_OK)
		st = history_return(h, op.process, HISTORY_OK, op.value, process);
	return st;
}

/* Check a history of many sequential writes followed by a stale read. This exercises all array
 * growth and the shrinking of the counterexample. */
static enum status check_stale_history(struct history *h, struct lin_result *r)
{
	enum status st = history_init(h);

	for (int64_t i = 1; i <= 200 && st == ST_OK; i++)
		st = add_op(h, HISTORY_WRITE, i, i);
	if (st == ST_OK)
		st = add_op(h, HISTORY_READ, 1000, 7);
	return st == ST_OK ? lin_check(h, LIN_BUDGET_DEFAULT, r) : st;
}

TEST(every_allocation_failure_is_reported_without_leaks)
{
	enum status st = ST_NOMEM;
	unsigned n = 0;

	while (st != ST_OK) {
		struct history h;
		struct lin_result r = {.verdict = LIN_OK};

		fail_countdown = ++n;
		st = check_stale_history(&h, &r);
		fail_countdown = 0;
		assert_true(st == ST_OK || st == ST_NOMEM);
		assert_int_equal(r.verdict, st == ST_OK ? LIN_VIOLATED : LIN_OK);
		lin_result_close(&r);
		history_close(&h);
	}
	assert_true(n > 200);
}
