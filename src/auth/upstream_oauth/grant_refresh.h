/* One node's part in refreshing one grant, so that nodes never race for its refresh token. No I/O.
 *
 *   IDLE -> READING -> CLAIMING -> REQUESTING -> COMMITTING -> IDLE
 *            ^   |        |
 *           WAITING <-----+
 *
 * A node commits a claim to the grant's row, sends one request, and replaces the claim with the
 * result. Each of these writes is a compare-and-set. Callers take tokens only from committed rows.
 *
 * No clocks are compared. The holder counts a claim's lifetime from before it proposed it, and the
 * others from when they first saw it, so the holder's request has had request_ms before one of them
 * takes over. The holder extends its claim while the provider is slower than that. The grant can
 * still be lost: if the holder crashes or is cut off after the provider has rotated the token, the
 * next request presents the old one.
 *
 * Each function returns the next action. now_ms is monotonic time. */
#ifndef AUTH_UPSTREAM_OAUTH_GRANT_REFRESH_H
#define AUTH_UPSTREAM_OAUTH_GRANT_REFRESH_H

#include "auth/upstream_oauth/grant.h"
#include "lib/base/prng.h"
#include "replication/table/request.h"

/* Durations in milliseconds. All nodes must use the same ones. */
struct grant_timing {
	int64_t send_ms;    /* from proposing a claim to sending the request, at most */
	int64_t request_ms; /* for which a claim covers the request without being extended */
	int64_t claim_ms;   /* exceeds the sum of those two by a margin for clock drift */
	int64_t retry_ms;   /* from a failed request to this node's next one, at least */
};

enum grant_refresh_state {
	GRANT_IDLE,
	GRANT_READING,
	GRANT_WAITING, /* for another claim to end; the next tick reads the row again */
	GRANT_CLAIMING,
	GRANT_REQUESTING,
	GRANT_COMMITTING,
	GRANT_UNCOMMITTED, /* the result could not be written; the next tick tries again */
};

enum grant_action {
	GRANT_DO_NOTHING,
	/* Submit `request` with the row's key, and pass the outcome to grant_refresh_on_row(). */
	GRANT_DO_SUBMIT,
	/* Send the refresh token in `row` now. Send it again only if the provider has rejected the
	 * client, and only until send_by_ms. Pass the outcome to grant_refresh_on_response(). */
	GRANT_DO_SEND,
	/* The refresh has ended with `status`. */
	GRANT_DO_FINISH,
};

/* Zero it and set the first two fields. Release it with grant_refresh_close(). */
struct grant_refresh {
	const struct grant_timing *timing;
	struct prng random; /* must differ between processes */

	/* Read-only. */
	enum grant_refresh_state state;
	struct table_request request;
	struct grant_row row;
	int64_t send_by_ms; /* until when the claim covers the start of a request */
	/* ST_OK if the row has newer tokens, ST_NOT_FOUND if there is no grant any more, ST_IO if
	 * the provider gave no verdict, ST_REFUSED after OAUTH_REJECTED, or the error of a table
	 * request. */
	enum status status;

	/* Private. */
	struct buf claimed; /* the value that row points into */
	struct buf value;   /* of request */
	uint64_t stale;     /* the generation to replace */
	uint64_t claim;     /* this node's claim, which may be in the row, or 0 */
	int64_t proposed_ms;
	enum oauth_outcome outcome;
	int64_t retry_at_ms;
	uint64_t seen_revision; /* of the latest claimed row that this node has seen, or 0 */
	int64_t seen_ms;
};

/* Note a committed row, in any state. A claim that is seen early is taken over sooner. */
void grant_refresh_observe(struct grant_refresh *refresh, const struct table_row *stored,
                           int64_t now_ms);

/* Begin to replace the tokens of this generation. Does nothing unless the state is GRANT_IDLE. */
enum grant_action grant_refresh_start(struct grant_refresh *refresh, uint64_t generation,
                                      int64_t now_ms);

/* Handle the outcome of GRANT_DO_SUBMIT, as described at table_done_cb. */
enum grant_action grant_refresh_on_row(struct grant_refresh *refresh, enum status st,
                                       const struct table_row *stored, int64_t now_ms);

/* Handle the outcome of GRANT_DO_SEND. For OAUTH_ISSUED, issued is refresh->row with the new tokens
 * and their times; it is copied. */
enum grant_action grant_refresh_on_response(struct grant_refresh *refresh,
                                            enum oauth_outcome outcome,
                                            const struct grant_row *issued, int64_t now_ms);

/* After grant_refresh_on_response(), send these tokens no sooner than until_ms. */
void grant_refresh_postpone(struct grant_refresh *refresh, int64_t until_ms);

/* Return whether to extend the claim now, by writing stored, a recent copy of the row or NULL, over
 * its own revision. The outcome of that write does not matter. */
bool grant_refresh_extends(struct grant_refresh *refresh, const struct table_row *stored,
                           int64_t now_ms);

/* Call about ten times per second. */
enum grant_action grant_refresh_tick(struct grant_refresh *refresh);

/* Free the buffers. */
void grant_refresh_close(struct grant_refresh *refresh);

#endif
