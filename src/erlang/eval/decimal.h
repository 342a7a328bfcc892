/* Decimal formatting of floats with a given precision and Erlang-compatible rounding. */
#ifndef ERLANG_EVAL_DECIMAL_H
#define ERLANG_EVAL_DECIMAL_H

#include <stdbool.h>

#include "base/buf.h"

/* Append v to b, formatted like Erlang's float_to_list(V, [{decimals, N}]). */
void decimal_format_plain(struct buf *b, double v, int decimals);

/* Append v to b with the given number of digits after the decimal point, like ~.Nf in
 * io_lib:format/2. */
void decimal_format_fixed(struct buf *b, double v, int decimals);

/* Append v to b in scientific notation with the given number of significant digits (at least 2),
 * like ~.Ne in io_lib:format/2. */
void decimal_format_scientific(struct buf *b, double v, int digits);

#endif
