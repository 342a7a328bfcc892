/* Whether the calls to one upstream have been failing without a break, on all nodes together.
 *
 * A small team's calls are spread over the nodes, and each user's instance runs on only one. No
 * node may therefore see ten failures, or two users. Each node records when its own latest calls
 * ended, and sends that record to the others, which put all records in order of time. Times travel
 * as ages, so calls that are closer together than a message's delay may be taken in the wrong
 * order.
 *
 * A node raises the flag when STREAK_FAILURES calls have failed since the last success anywhere,
 * and one of them was its own. Tool errors count among them only if they come from two users;
 * otherwise they neither extend a streak nor end it. STREAK_SUCCESSES successes anywhere clear the
 * flag, and so does STREAK_EXPIRY_MS without another failure here.
 *
 * News of a success between those failures may still be on its way. The flag is therefore
 * unconfirmed until STREAK_SETTLE_MS after the last of them, and stays so if such news arrives.
 *
 * No I/O; times are monotonic milliseconds. */
#ifndef UPSTREAM_DIAGNOSTICS_STREAK_H
#define UPSTREAM_DIAGNOSTICS_STREAK_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"

enum {
	STREAK_FAILURES = 10,
	STREAK_SUCCESSES = 5,
	STREAK_EXPIRY_MS = 3600000,
	/* The time for news to arrive. The flag also waits this long after a success. */
	STREAK_SETTLE_MS = 3000,
	/* It waits this long if only one user fails, and the success was another's. */
	STREAK_ONE_USER_MS = 30000,
};

/* How a call ended. The values are sent to other nodes. */
enum streak_outcome { STREAK_SUCCESS, STREAK_FAILURE, STREAK_TOOL_ERROR, STREAK_OUTCOMES };

/* Whether the flag is raised, and by what. */
enum streak_flag { STREAK_CLEAR, STREAK_UNCONFIRMED, STREAK_OF_FAILURES, STREAK_WITH_TOOL_ERRORS };

struct streak;

/* Create an empty record, to be released with streak_free(). */
struct streak *streak_new(void);
void streak_free(struct streak *streak);

/* Record a call that has ended on this node. principal may be NULL. One that is not a single user,
 * such as the shared token, counts as several. */
void streak_add(struct streak *streak, int64_t now_ms, enum streak_outcome outcome,
                const char *principal);

/* Update the flag and return it. */
enum streak_flag streak_judge(struct streak *streak, int64_t now_ms);

/* Return whether a call has ended on this node within span_ms. */
bool streak_has_news(const struct streak *streak, int64_t now_ms, int64_t span_ms);

/* Append this node's record to b. For each outcome, it has a u8 count, and for each of those calls,
 * latest first, a u64 age in microseconds and a u32 that tells users apart. */
void streak_encode(const struct streak *streak, int64_t now_ms, struct buf *b);

/* Read another node's record from c, and replace the previous one of that node process. streak may
 * be NULL, to skip the record. Returns false, and changes nothing, if it is malformed. */
CHECKED bool streak_merge(struct streak *streak, int64_t now_ms, uint64_t process,
                          struct cursor *c);

#endif
