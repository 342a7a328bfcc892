/* Randomized fault tests: one-way and two-way partitions, delays, kills, pauses, leadership
 * transfers and clock drift. After every step, sim_cluster.c checks that at most one node holds a
 * lease and that no round of a deposed leader is confirmed. Finally all faults are healed, and
 * every node must serve.
 *
 * A failure prints its seed. SIM_SEED=n runs only that seed and prints its trace; SIM_RUNS=n sets
 * the number of runs. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "sim_cluster.h"
#include "testing.h"

enum { RUNS = 120, FAULTS = 25 };

static char random_node(struct sim *s)
{
	return (char)prng_range(&s->random, 'a', 'a' + (int64_t)s->n - 1);
}

static bool is_up(struct sim *s, char node)
{
	return sim_node(s, node)->running && !sim_node(s, node)->paused;
}

static void random_split(struct sim *s)
{
	uint64_t sides = prng_next(&s->random);

	for (size_t i = 0; i < s->n; i++) {
		for (size_t j = 0; j < s->n; j++)
			s->paths[i][j].blocked = (sides >> i & 1) != (sides >> j & 1);
	}
}

static void kill_or_start(struct sim *s, char node)
{
	if (!sim_node(s, node)->running)
		sim_start(s, (char[]){node, '\0'});
	else
		sim_kill(s, node);
}

static void restart(struct sim *s, char node)
{
	if (sim_node(s, node)->running)
		sim_kill(s, node);
	sim_start(s, (char[]){node, '\0'});
}

static void pause_or_resume(struct sim *s, char node)
{
	if (sim_node(s, node)->paused) {
		sim_resume(s, node);
		(void)sim_start_round(s, node); /* a queued request is handled first */
	} else if (sim_node(s, node)->running)
		sim_pause(s, node);
}

static void random_transfer(struct sim *s)
{
	char leader = sim_leader(s);
	char to = random_node(s);

	if (leader != '\0' && leader != to && is_up(s, leader))
		sim_transfer(s, to);
}

static void random_fault(struct sim *s)
{
	char a = random_node(s);
	char b = random_node(s);

	switch (prng_range(&s->random, 0, 10)) {
	case 0:
		sim_block_one_way(s, a, b);
		break;
	case 1:
		sim_block_pair(s, a, b);
		break;
	case 2:
		random_split(s);
		break;
	case 3:
	case 4:
		sim_heal(s);
		break;
	case 5:
		s->paths[a - 'a'][b - 'a'].delay_us = prng_range(&s->random, 0, 40000);
		break;
	case 6:
		kill_or_start(s, a);
		break;
	case 7:
		pause_or_resume(s, a);
		break;
	case 8:
		restart(s, a);
		break;
	case 9:
		random_transfer(s);
		break;
	default:
		sim_drop_link(s, a, b);
	}
}

static void open_rounds(struct sim *s)
{
	for (size_t i = 0; i < s->n; i++) {
		char node = (char)('a' + (char)i);

		if (is_up(s, node))
			(void)sim_start_round(s, node);
	}
}

static void clear_faults(struct sim *s)
{
	sim_heal(s);
	for (size_t i = 0; i < s->n; i++) {
		char node = (char)('a' + (char)i);

		if (!sim_node(s, node)->running)
			sim_start(s, (char[]){node, '\0'});
		if (sim_node(s, node)->paused)
			sim_resume(s, node);
		for (size_t j = 0; j < s->n; j++)
			s->paths[i][j].delay_us = 1000;
	}
}

static void run_seed(uint64_t seed, bool broken_clocks, bool print_trace)
{
	const struct sim_options options = {.seed = seed};
	size_t n = 3 + seed % 3;
	const char *all = n == 3 ? "abc" : n == 4 ? "abcd" : "abcde";
	struct sim *s = sim_new(n, &options);
	const int64_t drift = broken_clocks ? 300000 : 4000;

	s->quiet = !print_trace;
	s->broken_clocks = broken_clocks;
	for (size_t i = 0; i < n; i++)
		s->nodes[i].drift_ppm = prng_range(&s->random, -drift, drift);
	sim_start(s, all);
	sim_await(s, all, CLUSTER_SERVING, 2000);
	for (int i = 0; i < FAULTS; i++) {
		random_fault(s);
		sim_run_ms(s, prng_range(&s->random, 1, 250));
		open_rounds(s);
	}
	clear_faults(s);
	sim_await(s, all, CLUSTER_SERVING, 5000);
	if (print_trace)
		(void)fputs(sim_trace(s), stderr);
	sim_free(s);
}

static void run_seeds(uint64_t first, bool broken_clocks)
{
	const char *only = getenv("SIM_SEED");
	const char *runs = getenv("SIM_RUNS");
	uint64_t n = runs != NULL ? strtoull(runs, NULL, 10) : RUNS;

	if (only != NULL)
		run_seed(strtoull(only, NULL, 10), broken_clocks, true);
	for (uint64_t seed = first; only == NULL && seed < first + n; seed++)
		run_seed(seed, broken_clocks, false);
}

TEST(random_faults_never_overlap_leases_or_prevent_recovery)
{
	run_seeds(1000, false);
}

/* Clocks drift by up to 30% and stop while their node is paused. Leases may then overlap, but a
 * deposed leader must still never confirm a round. */
TEST(deposed_leader_confirms_no_round_despite_faulty_clocks)
{
	run_seeds(5000, true);
}
