/* Which users and upstreams a node refuses, because it has repeatedly crashed on their input.
 *
 * This module performs no I/O. Its input is the history of crashes, one JSON object per line, to
 * which lib/os/crash_report.c appends. A quarantine can begin only when the process starts. After
 * quarantine_load(), any thread may therefore ask what is refused, while one thread does the rest.
 *
 * Failover assumes that nodes fail independently, but input that crashes one node crashes the next
 * one too. Fewer retries would not help, because a single retry costs three nodes their quorum. The
 * history is not replicated, since that would need a quorum just when the crashes have taken it
 * away.
 *
 * A source is refused only after two crashes, because damaged memory can fail later, on a
 * bystander's input. Addresses and the shared token are never refused, or one client could lock out
 * everyone who shares them. A refusal has the status 429: after 503, a load balancer would take the
 * request to the other nodes, and after 403, clients would sign in again.
 *
 * upstreams_disabled is a quarantine of all upstreams that does not expire. The configuration is
 * still loaded, so that `apply` can compare and validate it. */
#ifndef LIB_BASE_QUARANTINE_H
#define LIB_BASE_QUARANTINE_H

#include <stdatomic.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "lib/base/input_source.h"

enum {
	QUARANTINE_WINDOW_MS = 600000,   /* two crashes within this time start a quarantine */
	QUARANTINE_DURATION_MS = 600000, /* from the second crash */
	QUARANTINE_CRASHES_MAX = 64,     /* the newest ones are kept */
};

/* The current time. The wall clock can step, so it dates only the crashes of another boot. */
struct quarantine_clock {
	const char *boot_id; /* of the kernel; "" if unknown */
	int64_t boot_ms;     /* CLOCK_BOOTTIME */
	int64_t wall_ms;
};

/* A crash that has a suspect. */
struct attributed_crash {
	struct suspect suspect;
	int64_t boot_ms;     /* relative to the current boot, so it may be negative */
	int64_t wall_ms;     /* as in its report */
	_Atomic bool counts; /* toward a quarantine */
	atomic_bool refuses; /* its suspect is in quarantine */
};

/* A zeroed value refuses nothing. */
struct quarantine {
	bool upstreams_disabled;                                 /* refuse all upstreams */
	struct attributed_crash crashes[QUARANTINE_CRASHES_MAX]; /* oldest first */
	size_t n_crashes;
};

/* Read the history into a quarantine that has no crashes yet. Damaged lines are ignored. */
void quarantine_load(struct quarantine *quarantine, struct bytes_view history,
                     const struct quarantine_clock *now);

/* Append the part of the history that still matters to ret. */
void quarantine_save(const struct quarantine *quarantine, const struct quarantine_clock *now,
                     struct buf *ret);

/* End the quarantines whose time is up. boot_ms is the current CLOCK_BOOTTIME. */
void quarantine_expire(struct quarantine *quarantine, int64_t boot_ms);

/* Forget the crashes of the user or upstream with this name, including those of their instances.
 * Returns whether that has ended a quarantine. */
bool quarantine_lift(struct quarantine *quarantine, const char *name);

/* Return why the node refuses a user, as a static message for the client, or NULL if it does not.
 * Both arguments may be NULL. */
const char *quarantine_check_user(const struct quarantine *quarantine, const char *user);

/* Return whether a user is the suspect of any crash in the history, unless an operator has lifted
 * that. Either argument may be NULL. Any thread. */
bool quarantine_suspects_user(const struct quarantine *quarantine, const char *user);

/* Return why the node refuses an upstream, or else the user's instances of it, as a static message
 * for the client. Returns NULL if it refuses neither. All arguments may be NULL. */
const char *quarantine_check_upstream(const struct quarantine *quarantine, const char *upstream,
                                      const char *user);

/* Append a list of what is in quarantine, and for how long, to ret. It may be empty. */
void quarantine_describe(const struct quarantine *quarantine, int64_t boot_ms, struct buf *ret);

/* Append sentences with the suspect of the crash at wall_ms and the remedy to ret, if it has one.
 */
void quarantine_describe_crash(const struct quarantine *quarantine, int64_t wall_ms,
                               struct buf *ret);

#endif
