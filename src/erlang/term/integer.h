/* Integers of any size, as the external term format carries them.
 *
 * erlmcp computes only with 64-bit integers (TERM_INT). A larger one (TERM_BIG) can still be
 * decoded, compared, printed and encoded, so that a message that contains one can be answered. */
#ifndef ERLANG_TERM_INTEGER_H
#define ERLANG_TERM_INTEGER_H

#include "erlang/term/term.h"

/* Create a TERM_INT or TERM_BIG from a sign and a copy of a little-endian magnitude of len bytes.
 * Returns NULL on failure. */
const struct term *integer_from_bytes(struct arena *a, const uint8_t *bytes, size_t len,
                                      bool negative);

/* Append a TERM_BIG to b in Erlang's hexadecimal notation, such as 16#10000000000000000. */
void integer_print_big(struct buf *b, const struct term *t);

/* Compare two integers or floats, returning a negative, zero or positive value. If exact is set,
 * all integers sort before all floats. */
int integer_compare_numbers(const struct term *x, const struct term *y, bool exact);

#endif
