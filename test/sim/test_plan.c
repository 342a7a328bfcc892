/* Tests for generating, printing and parsing the simulator's fault plans. */
#include <stdlib.h>
#include <string.h>

#include "config/config.h"
#include "config/config_internal.h"
#include "sim/plan.h"
#include "testing.h"

/* Compare field by field, because struct padding may differ. */
static void assert_plans_equal(const struct plan *x, const struct plan *y)
{
	assert_true(x->seed == y->seed && x->nodes == y->nodes && x->standbys == y->standbys &&
	            x->framed == y->framed && x->old_release_node == y->old_release_node &&
	            x->length_us == y->length_us && x->n == y->n);
	assert_int_equal(x->homes, y->homes);
	assert_int_equal(x->default_timeouts, y->default_timeouts);
	assert_true(x->retention == y->retention && x->budget == y->budget);
	assert_true(x->policy == y->policy && x->grants == y->grants && x->logins == y->logins);
	for (size_t i = 0; i < x->n; i++) {
		const struct plan_fault *a = &x->faults[i];
		const struct plan_fault *b = &y->faults[i];

		assert_true(a->at_us == b->at_us && a->duration_us == b->duration_us &&
		            a->kind == b->kind && a->a == b->a && a->b == b->b &&
		            a->amount == b->amount);
	}
}

TEST(same_seed_generates_same_plan)
{
	struct plan x;
	struct plan y;

	for (uint64_t seed = 1; seed < 200; seed++) {
		plan_generate(seed, 0, 0, &x);
		plan_generate(seed, 0, 0, &y);
		assert_plans_equal(&x, &y);
	}
}

static unsigned long default_of(const char *setting)
{
	return strtoul(config_keys[config_find_key(setting, strlen(setting))].default_value, NULL,
	               10);
}

TEST(a_third_of_the_plans_have_the_shipped_timeouts)
{
	enum { SEEDS = 60 };
	unsigned n = 0;
	struct plan plan;

	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		plan_generate(seed, 0, 0, &plan);
		n += plan_has_default_timeouts(&plan);
	}
	assert_in_range(n, SEEDS / 3, 2 * SEEDS / 3);
	assert_int_equal(default_of("heartbeat_ms"), SIM_DEFAULT_HEARTBEAT_MS);
	assert_int_equal(default_of("election_ms"), SIM_DEFAULT_ELECTION_MS);
	assert_int_equal(default_of("detection_ms"), SIM_DEFAULT_ELECTION_MS);
	assert_int_equal(default_of("peer_idle_timeout_ms"), SIM_DEFAULT_PEER_IDLE_TIMEOUT_MS);
}

TEST(plan_round_trips_through_text)
{
	for (uint64_t seed = 1; seed < 800; seed++) {
		struct plan x;
		struct plan y;
		unsigned line;
		FILE *file = tmpfile();

		assert_non_null(file);
		plan_generate(seed, 0, 0, &x);
		plan_print(&x, file);
		rewind(file);
		assert_int_equal(plan_read(file, &y, &line), ST_OK);
		assert_plans_equal(&x, &y);
		assert_int_equal(fclose(file), 0);
	}
}

TEST(seeds_of_mutants_have_no_policy_grants_or_logins)
{
	for (uint64_t seed = 1; seed <= 600; seed++) {
		struct plan p;

		plan_generate(seed, 0, 0, &p);
		assert_int_equal(p.policy, 0);
		assert_int_equal(p.grants, 0);
		assert_int_equal(p.logins, 0);
	}
}

TEST(only_higher_seeds_have_homes)
{
	uint64_t seed = 0;
	struct plan p;

	do
		plan_generate(++seed, 0, 0, &p);
	while (!p.homes && seed < 1000);
	assert_in_range(seed, 601, 700);
}

TEST(higher_seeds_have_every_combination_of_policy_grants_and_logins)
{
	bool seen[8] = {false};

	for (uint64_t seed = 601; seed <= 1600; seed++) {
		struct plan p;

		plan_generate(seed, 0, 0, &p);
		seen[p.policy << 2 | p.grants << 1 | p.logins] = true;
		if (p.policy)
			assert_int_not_equal(p.n_upstreams, 0);
	}
	for (size_t i = 0; i < sizeof seen / sizeof seen[0]; i++)
		assert_true(seen[i]);
}

TEST(parse_error_reports_line_number)
{
	static const char *const bad[] = {
	    "1.0 explode 1 0 for 0.0 amount 0\n",     "1.0 crash 9 0 for 0.0 amount 0\n",
	    "1.0 cut 1 0 for 1.0 amount 0\n",         "1.0 member-replace 1 0 for 0.0 amount 0\n",
	    "1.0 member-join 4 0 for 0.0 amount 0\n", "nonsense\n",
	};

	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
		struct plan p;
		unsigned line = 0;
		FILE *file = tmpfile();

		assert_non_null(file);
		assert_true(fprintf(file, "seed 1\nnodes 3\nlength 5.0\n%s", bad[i]) > 0);
		rewind(file);
		assert_int_equal(plan_read(file, &p, &line), ST_MALFORMED);
		assert_int_equal(line, 4);
		assert_int_equal(fclose(file), 0);
	}
}
