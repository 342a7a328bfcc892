/* Describes how two versions of the servers or rules differ, without their secrets. No I/O. */
#ifndef GATEWAY_REVISION_DIFFERENCE_H
#define GATEWAY_REVISION_DIFFERENCE_H

#include "gateway/revision/store.h"
#include "lib/base/json.h"

struct buf;

/* Append lines such as `- PATH: OLD`, `+ PATH: NEW` and `~ PATH: a masked value changes` to ret.
 * Appends nothing exactly if the documents are equal, where a mask in after equals the value that
 * it stands for in before. Both are borrowed, not NULL, and need not be valid. Errors are reported
 * by buf_status(). */
void revision_difference(enum revision_part part, json_t *before, json_t *after, struct buf *ret);

/* The same for any two values, of which either may be NULL. Nothing is masked, and values are
 * printed in ASCII, which reveals invisible characters. */
void revision_value_difference(json_t *before, json_t *after, struct buf *ret);

#endif
