/* In-memory representation of Erlang terms, private to this module.
 *
 * Every term stores its depth and weight, so that constructors can enforce the limits in term.h. */
#ifndef ERLANG_TERM_REPR_H
#define ERLANG_TERM_REPR_H

#include "erlang/term/term.h"

/* Sign and magnitude of an integer that does not fit in an int64_t. */
struct term_big {
	const uint8_t *magnitude; /* little-endian; the last byte is not zero */
	size_t len;
	bool negative;
};

/* An immutable Erlang value. type selects the active union member. */
struct term {
	uint8_t type;    /* enum term_type */
	uint16_t depth;  /* 1 for a leaf, at most TERM_DEPTH_MAX */
	uint32_t weight; /* traversal cost; see term_weight() */
	union {
		int64_t integer;
		double real;
		struct {
			const char *text; /* NUL-terminated UTF-8 */
			size_t len;
		} atom;
		struct term_big big;
		struct term_bytes bytes;
		struct {
			const struct term *head;
			const struct term *tail;
			int64_t len; /* list length, or -1 if the list is improper */
		} cons;
		struct {
			const struct term *const *items;
			size_t n;
		} tuple;
		struct {
			const struct term *const *keys; /* sorted in Erlang term order */
			const struct term *const *values;
			size_t n;
		} map;
		const struct term_node_id *id;
		const struct term_fun *fun;
	};
};

/* Allocate a term whose value the caller fills in. Returns NULL and marks the arena as failed if it
 * is exhausted, or if depth (nesting) or weight (traversal cost) exceeds its limit. */
struct term *term_alloc(struct arena *a, enum term_type type, size_t depth, uint64_t weight);

#endif
