/* Memoization of the states that the linearizability search has visited. */
#ifndef LIN_MEMO_H
#define LIN_MEMO_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/status.h"

/* Hash set of fixed-size records, with linear probing. Each record encodes one visited search
 * state. */
struct memo {
	uint64_t *records;  /* stored contiguously; owned */
	uint32_t *slots;    /* hash table of record index + 1, or 0 if empty; owned */
	size_t words;       /* record size in 64-bit words */
	size_t n;           /* number of records */
	size_t cap;         /* capacity in records */
	size_t n_slots;     /* a power of two, greater than n */
	size_t records_max; /* derived from LIN_MEMO_BYTES_MAX */
};

/* Initialize an empty set of records that each consist of `words` 64-bit words. Does not
 * allocate. */
void memo_init(struct memo *m, size_t words);

/* Free the set's memory. Safe to call on a zeroed or already closed set. */
void memo_close(struct memo *m);

/* Insert a copy of `record` into the set. *ret_added is false if it was already present. Returns
 * ST_OK, ST_NOMEM, or ST_LIMIT if the set is full. */
CHECKED enum status memo_add(struct memo *m, const uint64_t *record, bool *ret_added);

#endif
