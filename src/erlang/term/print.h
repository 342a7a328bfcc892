/* Low-level helpers shared by the single-line term printer and the pretty-printer. */
#ifndef ERLANG_TERM_PRINT_H
#define ERLANG_TERM_PRINT_H

#include "erlang/term/term.h"

/* Append the text of a scalar term (number, atom, pid, port, reference or fun) to b. Characters
 * beyond Latin-1 are escaped unless unicode is set. */
void print_leaf(struct buf *b, const struct term *t, bool unicode);

/* Append one character of a string or atom delimited by quote, escaping it as Erlang does.
 * Characters beyond Latin-1 are escaped unless unicode is set. */
void print_char(struct buf *b, uint32_t code, char quote, bool unicode);

/* Append a bitstring in numeric form, such as <<1,2,3:4>>. If it is longer than max bytes, it is
 * truncated with "...". A max of 0 means no limit. */
void print_bytes(struct buf *b, const struct term *t, size_t max);

/* Return whether a code point is printable Latin-1, the test that Erlang's ~p uses to detect
 * strings. */
bool print_is_printable(uint32_t code);

#endif
