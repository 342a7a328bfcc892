/* The message in which a node tells the others how its latest calls to each upstream have ended
 * (diagnostics/streak.h). It has, for each upstream, its name with a u16 length and its record.
 * HTTP thread only. */
#ifndef UPSTREAM_OUTCOMES_H
#define UPSTREAM_OUTCOMES_H

#include <stdint.h>

#include "lib/base/buf.h"

struct upstream_set;

/* Append the records of the upstreams on which a call has ended within span_ms, if any. */
void upstream_set_write_outcomes(const struct upstream_set *set, int64_t span_ms, struct buf *b);

/* Take in the records of a node process. Skips unknown upstreams, and stops at a malformed record.
 */
void upstream_set_merge_outcomes(struct upstream_set *set, uint64_t process,
                                 struct bytes_view message);

#endif
