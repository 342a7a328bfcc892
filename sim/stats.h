/* Aggregates statistics over simulation runs and prints them as tables. */
#ifndef SIM_STATS_H
#define SIM_STATS_H

#include <stdio.h>

#include "sim/run.h"

enum { SIM_FAILED_SEEDS_MAX = 32 }; /* maximum number of failing seeds listed in the report */

/* Totals for the simulation runs with one cluster size. */
struct sim_size_summary {
	uint64_t n;
	uint64_t failed;
	int64_t virtual_us;
	int64_t cpu_us;
};

/* Totals over a series of simulation runs. Zero-initialize before use. */
struct sim_summary {
	uint64_t n;
	uint64_t failed;
	uint64_t grown; /* runs whose cluster started with one voter and had to grow */
	int64_t cpu_us;
	struct sim_stats stats;
	struct sim_size_summary sizes[SIM_NODES_MAX + 1]; /* indexed by initial cluster size */
	uint64_t failed_seeds[SIM_FAILED_SEEDS_MAX];      /* seeds of the first failed runs */
};

/* Add the result of one simulation run to the totals. */
void sim_summary_add(struct sim_summary *s, const struct plan *plan,
                     const struct run_result *result);

/* Print the simulation report as Markdown tables: overall, by cluster size and by fault kind.
 * first_seed is the seed of the first run in the series. */
void sim_summary_print(const struct sim_summary *s, uint64_t first_seed, FILE *out);

/* Print a one-line summary: number of seeds, failures, virtual hours and speedup. */
void sim_summary_print_line(const struct sim_summary *s, FILE *out);

/* Return how much faster than real time a simulation ran: virtual time divided by CPU time. */
double sim_speedup(int64_t virtual_us, int64_t cpu_us);

#endif
