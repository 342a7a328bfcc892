/* Persists the commit index across restarts.
 *
 * After loading the log, libraft learns the commit index from the next leader's first message, or
 * by committing its own first entry as leader. It then applies the entire backlog at once, which
 * stalls the event loop for a second if 100 MB of entries follow the snapshot. Peers would consider
 * the node unreachable, and a leader would lose its lease. The node therefore saves the commit
 * index periodically and applies the log up to it during startup, before peers expect heartbeats.
 *
 * An old checkpoint remains valid: a committed entry stays committed, as do all preceding entries
 * in any log with the same term at that index (Raft thesis, 3.4 and 3.6). This holds only within
 * one cluster, so a checkpoint is used only by the member that wrote it. Each incarnation has a new
 * Raft ID. */
#include "consensus/internal.h"

/* Advance the commit index with a synthetic AppendEntries message. libraft does nothing if the log
 * lacks the matching entry. */
static void tell_committed(struct consensus *c, const struct commit_mark *mark)
{
	struct raft_message m = {.type = RAFT_APPEND_ENTRIES};
	struct raft_append_entries *a = &m.append_entries;

	m.server_id = c->raft.id;
	m.server_address = c->address;
	a->term = c->raft.current_term;
	a->prev_log_index = mark->index;
	a->prev_log_term = mark->term;
	a->leader_commit = mark->index;
	c->recv_cb(&c->io, &m);
	/* Deliver it again to reset the election timer, since applying the log took time. */
	c->recv_cb(&c->io, &m);
	/* There is no leader yet, and a follower that has one would reject vote requests. */
	if (c->raft.state == RAFT_FOLLOWER)
		c->raft.follower_state.current_leader.id = 0;
}

/* shim_send() suppresses outgoing messages during startup. */
void mark_apply(struct consensus *c)
{
	const struct raft *r = &c->raft;
	struct commit_mark mark;

	if (c->chunks->marked(c->chunks, &mark) != ST_OK || r->state != RAFT_FOLLOWER)
		return;
	if (mark.member == r->id && mark.index > r->commit_index)
		tell_committed(c, &mark);
}

/* Limit the checkpoint to locally stored entries: a leader's entries can be committed by followers
 * before they reach its own disk. */
void mark_after(struct consensus *c)
{
	const struct raft *r = &c->raft;
	struct commit_mark mark;

	if (c->snapshotter.all_bytes == c->marked_bytes ||
	    c->snapshotter.all_bytes - c->marked_bytes < c->config.mark_bytes)
		return;
	mark.member = r->id;
	mark.index = r->last_applied < r->last_stored ? r->last_applied : r->last_stored;
	mark.term = trail_term(&r->trail, mark.index);
	if (mark.term != 0 && c->chunks->mark(c->chunks, &mark))
		c->marked_bytes = c->snapshotter.all_bytes;
}
