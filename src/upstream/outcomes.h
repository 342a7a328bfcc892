/* The message in which a node tells the others how its latest calls to each upstream have fared
 * (diagnostics/call_history.h). It has, for each upstream, its name with a u16 length and its
 * record. If calls have stalled, an empty name and the byte 255 follow, where 0.11.0 stops reading.
 * Then comes, for each upstream with such calls, its name and their number as a u32.
 * HTTP thread only. */
#ifndef UPSTREAM_OUTCOMES_H
#define UPSTREAM_OUTCOMES_H

#include <stdint.h>

#include "lib/base/buf.h"

struct upstream_set;

/* Append the records of the upstreams on which a call has ended within span_ms, and the numbers of
 * stalled calls, if any. */
void upstream_set_write_outcomes(const struct upstream_set *set, int64_t span_ms, struct buf *b);

/* Take in the records of a node process. Skips unknown upstreams, and stops at a malformed record.
 */
void upstream_set_merge_outcomes(struct upstream_set *set, uint64_t process,
                                 struct bytes_view message);

#endif
