/* How the latest calls to one upstream have ended, on all nodes together.
 *
 * A small team's calls are spread over the nodes, and each user's instance runs on only one. No
 * node may therefore see ten calls, or two users. Each node records when its own latest calls
 * ended, and sends that record to the others, which put all records in order of time. Times travel
 * as ages, so calls that are closer together than a message's delay may be taken in the wrong
 * order.
 *
 * No I/O; times are monotonic. */
#ifndef UPSTREAM_DIAGNOSTICS_CALL_HISTORY_H
#define UPSTREAM_DIAGNOSTICS_CALL_HISTORY_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"

enum {
	HISTORY_CALLS = 10,     /* of each node and ending, this many latest calls are known */
	HISTORY_LIST_MAX = 128, /* see call_history_list() */
};

/* How a call ended. The values are sent to other nodes. */
enum call_ending { ENDING_SUCCESS, ENDING_FAILURE, ENDING_TOOL_ERROR, CALL_ENDINGS };

/* One call in the history. */
struct ended_call {
	int64_t at_us;
	uint32_t user; /* a hash of the principal, or 0 if it is not one user */
	enum call_ending ending;
	bool is_own; /* it ran on this node */
};

struct call_history;

/* Create an empty history, to be released with call_history_free(). */
struct call_history *call_history_new(void);
void call_history_free(struct call_history *history);

/* Record a call that has ended on this node. principal may be NULL. */
void call_history_add(struct call_history *history, int64_t now_ms, enum call_ending ending,
                      const char *principal);

/* Copy the known calls of all nodes to ret, latest first, and return their number. Beyond the first
 * HISTORY_CALLS, some may be missing, but one user's calls never displace all those of others. */
size_t call_history_list(const struct call_history *history,
                         struct ended_call ret[HISTORY_LIST_MAX]);

/* Return when a call last succeeded on any node, in milliseconds; far in the past if none has. */
int64_t call_history_last_success_ms(const struct call_history *history);

/* Return whether a call is known to have succeeded on any node. */
bool call_history_has_success(const struct call_history *history);

/* Return whether a call has ended on this node within span_ms. */
bool call_history_has_news(const struct call_history *history, int64_t now_ms, int64_t span_ms);

/* Append this node's record to b. For each ending, it has a u8 count, and for each of those calls,
 * latest first, a u64 age in microseconds and a u32 that tells users apart. */
void call_history_encode(const struct call_history *history, int64_t now_ms, struct buf *b);

/* Read another node's record from c, and replace the previous one of that node process. history may
 * be NULL, to skip the record. Returns false, and changes nothing, if it is malformed. */
CHECKED bool call_history_merge(struct call_history *history, int64_t now_ms, uint64_t process,
                                struct cursor *c);

/* Record how many calls have stalled (verdict.h) in another node process. That counts for a few
 * seconds, so the node repeats it for as long as it is true. */
void call_history_set_peer_stalls(struct call_history *history, int64_t now_ms, uint64_t process,
                                  uint32_t calls);

/* Return how many calls have stalled on the other nodes. */
uint64_t call_history_count_peer_stalls(const struct call_history *history, int64_t now_ms);

#endif
