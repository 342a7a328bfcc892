/* Linearizability checker for one register per key. A history is linearizable if each operation can
 * be assigned an instant between its invocation and its response, such that the resulting order is
 * consistent with every response.
 *
 * Linearizability is a local property, so keys are checked independently. A search that exhausts
 * its step budget reports "undecided", never "ok". A violation is shrunk to a small counterexample
 * that has no valid order regardless of the other operations. */
#ifndef LIN_LIN_H
#define LIN_LIN_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/status.h"
#include "lin/history.h"

enum lin_verdict { LIN_OK, LIN_VIOLATED, LIN_UNDECIDED };

/* Result of a linearizability check, with a counterexample if it found a violation. */
struct lin_result {
	enum lin_verdict verdict;  /* worst over all keys: violated, undecided, then ok */
	size_t n_keys;             /* keys checked */
	size_t n_violated;         /* keys proven not to be linearizable */
	size_t n_undecided;        /* keys not decided within the budget */
	uint64_t steps;            /* total search steps, excluding shrinking */
	uint32_t key;              /* symbol of the key with the smallest counterexample */
	uint32_t *counterexample;  /* indexes into history.ops; owned */
	size_t counterexample_len; /* 0 unless the verdict is LIN_VIOLATED */
};

/* Check a history for linearizability, using at most `budget` search steps across all keys. On
 * success, the caller releases *ret with lin_result_close(). On ST_NOMEM, *ret is unchanged. */
CHECKED enum status lin_check(const struct history *h, uint64_t budget, struct lin_result *ret);

/* Free the result's counterexample. Safe to call on a zeroed or already closed result. */
void lin_result_close(struct lin_result *r);

#endif
