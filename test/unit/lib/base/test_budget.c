#include "testing.h"

#include "lib/base/budget.h"

#define KIB ((size_t)1024)

static struct budget_holder holders[4];
static unsigned evicted; /* bitmask of holders */

static void on_evict(struct budget_holder *h)
{
	evicted |= 1U << (h - holders);
}

static void open_budget(struct budget *b, size_t limit)
{
	budget_init(b, limit);
	evicted = 0;
	for (size_t i = 0; i < 4; i++)
		holders[i] = (struct budget_holder){.budget = b, .evict = on_evict};
}

TEST(large_items_leave_room_for_smaller_ones)
{
	struct budget b;

	open_budget(&b, 8192 * KIB);
	assert_true(budget_admits(&b, 5120 * KIB, 5120 * KIB));
	b.stats.used = 5120 * KIB;
	assert_false(budget_admits(&b, 257 * KIB, 257 * KIB));
	assert_true(budget_admits(&b, 256 * KIB, 256 * KIB));
	b.stats.used = 6144 * KIB;
	assert_false(budget_admits(&b, 17 * KIB, 17 * KIB));
	assert_true(budget_admits(&b, 16 * KIB, 16 * KIB));
	b.stats.used = 8192 * KIB;
	assert_false(budget_admits(&b, 1, 1));
	assert_int_equal(b.stats.rejections, 3);
}

TEST(oldest_holder_of_at_least_average_size_is_evicted)
{
	struct budget b;

	open_budget(&b, 1000 * KIB);
	budget_hold(&holders[0], 10 * KIB);
	budget_hold(&holders[1], 300 * KIB);
	budget_hold(&holders[2], 300 * KIB);
	budget_hold(&holders[1], 310 * KIB); /* progress does not make it younger */
	assert_int_equal(evicted, 0);
	budget_hold(&holders[3], 500 * KIB);
	assert_int_equal(evicted, 1U << 1);
	assert_int_equal(b.stats.used, 810 * KIB);
	for (size_t i = 0; i < 4; i++)
		budget_hold(&holders[i], BUDGET_EXEMPT_BYTES);
	assert_int_equal(b.stats.used, 0);
	assert_int_equal(b.groups[0].n_holders, 0);
}

TEST(group_that_holds_the_most_loses_a_holder)
{
	struct budget b;

	open_budget(&b, 1000 * KIB);
	budget_hold(&holders[0], 400 * KIB); /* the oldest and the largest */
	for (size_t i = 1; i < 4; i++) {
		budget_hold(&holders[i], 10 * KIB);
		budget_set_group(&holders[i], 7);
		budget_hold(&holders[i], 250 * KIB);
	}
	assert_int_equal(evicted, 1U << 1);
	assert_int_equal(b.groups[7].held, 500 * KIB);
}

TEST(holder_larger_than_the_budget_evicts_only_itself)
{
	struct budget b;

	open_budget(&b, 1000 * KIB);
	budget_hold(&holders[0], 100 * KIB);
	budget_hold(&holders[1], 2000 * KIB);
	assert_int_equal(evicted, 1U << 1);
	assert_int_equal(b.stats.rejections, 1);
}
