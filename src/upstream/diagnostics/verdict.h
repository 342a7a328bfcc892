/* Decides whether an upstream's calls are failing on this node. The status page, the admin
 * commands, the alarm and the metrics all show this verdict.
 *
 * Calls that have ended: the upstream is failing when 5 of its last 10 calls have failed, in the
 * cluster or on this node, or when none of the last 10 was free of a tool error or failure. It
 * stays so until the last 5 calls show none. One user is not enough: see is_one_users_problem().
 *
 * Calls that wait: one has *stalled* if it has had no response or progress for much longer than its
 * tool usually takes, and no call has succeeded meanwhile on any node. The silence of calls that
 * their clients have abandoned since the last success is added to its own. Three calls are enough,
 * including those. A tool without a result on this node may just be slow, so it gets more time,
 * unless the upstream has no success at all.
 *
 * Either way, one of the calls must be this node's. No I/O; times are monotonic milliseconds. */
#ifndef UPSTREAM_DIAGNOSTICS_VERDICT_H
#define UPSTREAM_DIAGNOSTICS_VERDICT_H

#include "lib/base/json.h"
#include "upstream/diagnostics/call_history.h"

enum {
	VERDICT_STALL_MS = 25000,     /* many clients give up after 30 or 60 s */
	VERDICT_NEW_TOOL_MS = 120000, /* replaces it for a tool that may just be slow */
	VERDICT_SETTLE_MS = 3000,     /* the time for another node's news to arrive */
};

/* Why an upstream is failing. */
enum verdict {
	VERDICT_HEALTHY,
	VERDICT_STALLS,
	VERDICT_FAILURES,
	VERDICT_TOOL_ERRORS,
	/* health.c adds these: */
	VERDICT_LIST_FAILS, /* a list that clients cannot do without cannot be fetched */
	VERDICT_NO_HANDSHAKE,
};

/* This node's overdue calls that their clients have canceled, with no success in between. */
struct abandoned_calls {
	uint64_t calls;
	int64_t silent_ms;         /* for how long at least one of them was waiting */
	int64_t from_ms, until_ms; /* the silence of the latest one */
};

/* What a verdict rests on. Apart from history, the fields are private. */
struct call_evidence {
	struct call_history *history;
	json_t *durations; /* by tool, how long it usually stays silent, in milliseconds */
	struct abandoned_calls abandoned;
	/* What held at the last verdict: */
	bool stalls, cluster_fails, node_fails, tools_fail;
	bool was_outage;        /* while cluster_fails held, ten calls in a row failed */
	int64_t outage_over_us; /* when the last such outage ended */
	int64_t tools_doubt_ms; /* since when tools_fail awaits other nodes' news, or 0 */
};

/* Initialize evidence, to be released with evidence_close(). */
void evidence_init(struct call_evidence *evidence);
void evidence_close(struct call_evidence *evidence);

/* Record that a call of a tool got its result after silent_ms without any message. */
void evidence_note_duration(struct call_evidence *evidence, const char *tool, int64_t silent_ms);

/* Record that a client has canceled a call to which the upstream owed a message since since_ms. */
void evidence_note_abandoned(struct call_evidence *evidence, int64_t now_ms, const char *tool,
                             int64_t since_ms);

/* Return the silence of a call that has waited since since_ms, plus that of abandoned calls. Time
 * in which several calls waited counts once. */
int64_t evidence_silence_ms(const struct call_evidence *evidence, int64_t now_ms, int64_t since_ms);

/* Return whether a call of a tool has stalled, if the upstream has owed it a message since
 * since_ms. timeout_ms is the upstream's. */
bool evidence_shows_stall(const struct call_evidence *evidence, int64_t now_ms, const char *tool,
                          int64_t since_ms, int64_t timeout_ms);

/* Return the current verdict, given the number of this node's stalled calls. Call it about once per
 * second. */
enum verdict evidence_judge(struct call_evidence *evidence, int64_t now_ms, uint32_t own_stalls);

#endif
