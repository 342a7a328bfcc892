/* Simulation runner. Each run can execute in its own process, so that a failed assertion is
 * reported like any other failure. */
#ifndef SIM_RUN_H
#define SIM_RUN_H

#include "sim/world.h"

/* Outcome and statistics of one simulation run. */
struct run_result {
	bool failed;
	char failure[SIM_FAILURE_MAX];
	uint64_t hash;
	int64_t cpu_us; /* CPU time used by the run */
	struct sim_stats stats;
};

/* Simulate a fault schedule in the calling process and store the outcome in *ret. */
void run_in_process(const struct sim_options *options, const struct plan *plan,
                    struct run_result *ret);

/* Simulate a fault schedule in a child process and wait for the result. A crash or timeout is
 * reported as a failure in *ret. If quiet is set, the child's stderr is discarded. */
void run_in_child(const struct sim_options *options, const struct plan *plan, bool quiet,
                  struct run_result *ret);

/* Parameters for a series of simulation runs with consecutive seeds. */
struct run_series {
	const struct plan *plan; /* schedule for all runs, or NULL to generate one per seed */
	uint64_t first_seed;
	uint64_t n;
	unsigned jobs; /* number of parallel runs; 0 means 1 */
	void *arg;
	/* Called once per run, in seed order regardless of the number of parallel jobs. */
	void (*on_result)(void *arg, const struct plan *plan, const struct run_result *result);
};

/* Simulate series->n consecutive seeds in child processes. Blocks until all results have been
 * passed to series->on_result. */
void run_series(const struct sim_options *options, const struct run_series *series);

/* Minimize a failing schedule in place, by removing faults for as long as the same checker still
 * fails. Prints progress to err. */
void run_shrink(const struct sim_options *options, struct plan *plan, FILE *err);

#endif
