/* Reduces the operations of a non-linearizable key to a small counterexample. */
#ifndef LIN_SHRINK_H
#define LIN_SHRINK_H

#include <stddef.h>

#include "lib/base/status.h"
#include "lin/search.h"

/* Shrink the non-linearizable operations ops[0..*n) in place to a subset that is still not
 * linearizable, preserving invocation order, and update *n.
 *
 * Shrinking cannot introduce a violation: a linearizable history stays linearizable if it is
 * truncated, if reads are removed, or if a value is removed together with all its observers. On
 * failure, the contents of ops are unspecified. */
CHECKED enum status lin_shrink(struct lin_op *ops, size_t *n);

#endif
