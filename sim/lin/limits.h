/* Limits of the linearizability checker. */
#ifndef LIN_LIMITS_H
#define LIN_LIMITS_H

enum {
	HISTORY_OPS_MAX = 1 << 24,   /* a day of lab load; keeps event positions far below 2^32 */
	HISTORY_LINE_MAX = 64 << 10, /* bytes per event; values are counters or short strings */
	LIN_SHRINK_KEYS_MAX = 16,    /* failing keys shrunk to find the smallest counterexample */
};

/* Memory limit for the search states memoized for one key, sized to fit a developer's machine. */
#define LIN_MEMO_BYTES_MAX ((size_t)1 << 30)

/* Default number of search steps for a whole history. Histories from real clusters are decided in
 * seconds; the budget bounds the time spent on adversarial ones, since the problem is
 * NP-complete. */
#define LIN_BUDGET_DEFAULT ((uint64_t)50 * 1000 * 1000)

#endif
