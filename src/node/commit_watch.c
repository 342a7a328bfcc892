#include "node/commit_watch.h"

#include "node/node_internal.h"

/* Number of checks in one second. Counting checks instead of elapsed time avoids reporting a
 * process pause as a commit stall. */
enum { LOOKS = 1000000 / PEER_STATES_LOOK_US };

static void record(struct node *n, bool wait)
{
	const int64_t now_us = node_now_us(NULL);

	recorder_begin(n->recorder, "writes", now_us, node_wall_ms(NULL));
	recorder_int(n->recorder, "up", !wait);
	recorder_int(n->recorder, "span_us", now_us - n->commits.since_us);
	recorder_text(n->recorder, "why",
	              wait ? "they wait for a majority to store them" : "they wait here no more");
	recorder_end(n->recorder);
}

void commit_watch_look(struct node *n, int64_t now_us)
{
	struct commit_watch *w = &n->commits;
	const struct raft_view *raft = &n->seen.raft;
	/* A leader with a full disk cannot write to its flight recorder, so its followers record
	 * the stall. */
	const bool knows = n->seen.cluster.side == SIDE_MAJORITY &&
	                   (raft->role == ROLE_LEADER || n->seen.cluster.unstored > 0);

	if (!knows || raft->last_stored <= raft->commit || raft->commit != w->commit) {
		if (w->looks >= LOOKS)
			record(n, false);
		*w = (struct commit_watch){.commit = raft->commit};
		return;
	}
	if (w->looks == 0)
		w->since_us = now_us;
	if (++w->looks == LOOKS)
		record(n, true);
}
