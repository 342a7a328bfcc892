/* Arbitrary-precision integer terms: arithmetic, and conversion to and from floats, text and bytes.
 *
 * GMP does the arithmetic. It allocates temporaries with malloc() and aborts the process if that
 * fails; INTEGER_BITS_MAX limits each to about 16 KiB. */
#ifndef ERLANG_TERM_INTEGER_H
#define ERLANG_TERM_INTEGER_H

#include "erlang/term/term.h"

/* Maximum size of an integer's magnitude, in bits. This is enough for any key or counter, while
 * multiplication still takes only microseconds. */
enum { INTEGER_BITS_MAX = 65536 };

/* Arithmetic or bitwise operation that integer_compute() applies to two Erlang integers. */
enum integer_op {
	INTEGER_ADD,
	INTEGER_SUB,
	INTEGER_MUL,
	INTEGER_DIV, /* truncates toward zero, like Erlang's div */
	INTEGER_REM,
	INTEGER_AND,
	INTEGER_OR,
	INTEGER_XOR,
	INTEGER_SHIFT_LEFT, /* a negative count reverses the direction of either shift */
	INTEGER_SHIFT_RIGHT,
};

/* Apply op to the integer terms x and y, allocating the result in the arena. Returns ST_INVALID on
 * division by zero, ST_LIMIT if the result exceeds INTEGER_BITS_MAX, or ST_NOMEM if the arena is
 * exhausted. */
CHECKED enum status integer_compute(struct arena *a, enum integer_op op, const struct term *x,
                                    const struct term *y, const struct term **ret);

/* Return -1, 0 or 1 if the integer term is negative, zero or positive. */
int integer_sign(const struct term *t);

/* Convert an integer term to the nearest double. Returns ST_LIMIT on overflow. */
CHECKED enum status integer_to_double(const struct term *t, double *ret);

/* Convert a finite double to an integer term, truncating toward zero. Returns NULL if the arena is
 * exhausted. */
const struct term *integer_from_double(struct arena *a, double v);

/* Return -1, 0 or 1 if the integer term is less than, equal to or greater than v. Neither value is
 * rounded. */
int integer_compare_double(const struct term *t, double v);

/* Parse an optionally signed integer in the given base (2 to 36). Returns ST_INVALID on a syntax
 * error, ST_LIMIT if the value is too large, or ST_NOMEM. */
CHECKED enum status integer_parse(struct arena *a, const char *text, size_t len, unsigned base,
                                  const struct term **ret);

/* Append an integer term to b in the given base (2 to 36). Letters are uppercase unless lowercase
 * is set. */
void integer_print(struct buf *b, const struct term *t, unsigned base, bool lowercase);

/* Create an integer term from a sign and a little-endian magnitude of len bytes. Returns ST_LIMIT
 * if the value is too large, or ST_NOMEM. */
CHECKED enum status integer_from_bytes(struct arena *a, const uint8_t *bytes, size_t len,
                                       bool negative, const struct term **ret);

/* Return the number of bytes needed for the magnitude of an integer term (0 for zero). */
size_t integer_byte_count(const struct term *t);

/* Write the magnitude of an integer term in little-endian order. ret must hold
 * integer_byte_count(t) bytes. */
void integer_to_bytes(const struct term *t, uint8_t *ret);

#endif
