#include "node/watch/commit_watch.h"

#include "node/node_internal.h"

/* Number of checks in one second. Counting checks instead of elapsed time avoids reporting a
 * process pause as a commit stall. */
enum { STALL_CHECKS = 1000000 / PEER_STATES_POLL_US };

static void record_write_stall(struct node *n, bool stalled)
{
	const int64_t now_us = node_now_us(NULL);

	recorder_begin(n->recorder, "writes", now_us, node_wall_ms(NULL));
	recorder_add_int(n->recorder, "up", !stalled);
	recorder_add_int(n->recorder, "span_us", now_us - n->commit_watch.stalled_since_us);
	recorder_add_string(n->recorder, "why",
	                    stalled ? "waiting for a majority to persist log entries"
	                            : "no longer stalled on this node");
	recorder_end(n->recorder);
}

void commit_watch_check(struct node *n, int64_t now_us)
{
	struct commit_watch *w = &n->commit_watch;
	const struct raft_view *raft = &n->sample.raft;
	/* A leader with a full disk cannot write to its flight recorder, so its followers record
	 * the stall. */
	const bool can_detect = n->sample.cluster.side == SIDE_MAJORITY &&
	                        (raft->role == ROLE_LEADER || n->sample.cluster.n_unwritable > 0);

	if (!can_detect || raft->last_stored <= raft->commit || raft->commit != w->commit) {
		if (w->stalled_checks >= STALL_CHECKS)
			record_write_stall(n, false);
		*w = (struct commit_watch){.commit = raft->commit};
		return;
	}
	if (w->stalled_checks == 0)
		w->stalled_since_us = now_us;
	if (++w->stalled_checks == STALL_CHECKS)
		record_write_stall(n, true);
}
