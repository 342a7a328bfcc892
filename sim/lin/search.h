/* Linearizability search for a single key.
 *
 * This is Wing and Gong's algorithm with just-in-time linearization (an operation is linearized
 * only when a response requires it) and Lowe's memoization of dead-end configurations. A
 * configuration consists of the next event, the register's value and the set of pending operations
 * that are already linearized. Its size therefore depends on the concurrency, not on the length of
 * the history.
 *
 * lin.c splits a history by key, and shrink.c minimizes counterexamples. */
#ifndef LIN_SEARCH_H
#define LIN_SEARCH_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/status.h"
#include "lin/lin.h"

enum lin_effect {
	LIN_READ,  /* requires the register to hold `expected` */
	LIN_WRITE, /* sets the register to `value`; also models delete */
	LIN_CAS,   /* requires `expected` and sets `value`; also models create */
};

/* An operation on a single register, as input to the linearizability search. */
struct lin_op {
	enum lin_effect effect;
	bool ok;           /* true if it definitely took effect; false if the outcome is unknown */
	uint32_t expected; /* value the register must hold */
	uint32_t value;    /* value written */
	uint32_t invoked;  /* position of the invocation event */
	uint32_t returned; /* position of the response event if ok, otherwise HISTORY_NEVER */
	uint32_t history_index; /* index into history.ops */
};

/* Decide whether the n operations of one key are linearizable. Each search step decrements *budget,
 * and *ret is LIN_UNDECIDED if it runs out. Returns ST_OK or ST_NOMEM. */
CHECKED enum status lin_search(const struct lin_op *ops, size_t n, uint64_t *budget,
                               enum lin_verdict *ret);

#endif
