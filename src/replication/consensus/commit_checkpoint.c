/* Persists the commit index across restarts.
 *
 * After loading the log, libraft learns the commit index from the next leader's first message, or
 * by committing its own first entry as leader. It then applies the entire backlog at once, which
 * stalls the event loop for a second if 100 MB of entries follow the snapshot. Peers would consider
 * the node unreachable, and a leader would lose its lease. The node therefore saves the commit
 * index periodically and applies the log up to it during startup, before peers expect heartbeats.
 * The saved index also lets a restarted node recognize a leader that lacks committed entries
 * (dispute.h), instead of truncating them.
 *
 * An old checkpoint remains valid: a committed entry stays committed, as do all preceding entries
 * in any log with the same term at that index (Raft thesis, 3.4 and 3.6). This holds only within
 * one cluster, so a checkpoint is used only by the member that wrote it. Each incarnation has a new
 * Raft ID.
 *
 * The checkpoint also proves data loss. Its entry was synced before the checkpoint was written, and
 * no leader truncates a committed entry, so neither a torn write nor a crash can remove it. */
#include <inttypes.h>
#include <stdio.h>

#include "replication/consensus/internal.h"

/* Bounds the age of the entries whose loss only a peer can detect. */
enum { CHECKPOINT_INTERVAL_MS = 1000 };

enum status commit_checkpoint_verify(struct consensus *c, const struct loaded_state *l)
{
	const raft_index snapshot_index = l->snapshot == NULL ? 0 : l->snapshot->index;
	const raft_index last = l->start + l->n - 1;
	struct commit_checkpoint checkpoint;

	if (c->chunks->load_checkpoint(c->chunks, &checkpoint) != ST_OK ||
	    checkpoint.member_id != c->config.raft_id || checkpoint.index <= snapshot_index)
		return ST_OK;
	if (checkpoint.index <= last &&
	    l->entries[checkpoint.index - l->start].term == checkpoint.term)
		return ST_OK;
	(void)snprintf(c->disk->errmsg, sizeof c->disk->errmsg,
	               "the log ends at index %llu and lacks entry %" PRIu64 " of term %" PRIu64
	               ", which this node had stored; a segment is missing or was rolled back",
	               last, checkpoint.index, checkpoint.term);
	return ST_CORRUPT;
}

/* Advance the commit index with a synthetic AppendEntries message. libraft does nothing if the log
 * lacks the matching entry. */
static void inject_commit_index(struct consensus *c, const struct commit_checkpoint *checkpoint)
{
	struct raft_message m = {.type = RAFT_APPEND_ENTRIES};
	struct raft_append_entries *a = &m.append_entries;

	m.server_id = c->raft.id;
	m.server_address = c->address;
	a->term = c->raft.current_term;
	a->prev_log_index = checkpoint->index;
	a->prev_log_term = checkpoint->term;
	a->leader_commit = checkpoint->index;
	c->recv_cb(&c->io, &m);
	/* Deliver it again to reset the election timer, since applying the log took time. */
	c->recv_cb(&c->io, &m);
	/* There is no leader yet, and a follower that has one would reject vote requests. */
	if (c->raft.state == RAFT_FOLLOWER)
		c->raft.follower_state.current_leader.id = 0;
}

/* The history applies only if the log has not been replaced since it was saved. */
static void restore_term_history(struct consensus *c, const struct commit_checkpoint *checkpoint)
{
	const struct raft *r = &c->raft;

	if (trail_term(&r->trail, r->commit_index) != checkpoint->term ||
	    checkpoint->terms.starts[0].index > r->commit_index)
		return;
	c->terms = checkpoint->terms;
	c->terms_commit = r->commit_index;
}

/* io_shim_send() suppresses outgoing messages during startup. */
void commit_checkpoint_restore(struct consensus *c)
{
	const struct raft *r = &c->raft;
	struct commit_checkpoint checkpoint;

	c->checkpointed_ms = consensus_now_ms(c);
	if (c->chunks->load_checkpoint(c->chunks, &checkpoint) != ST_OK ||
	    r->state != RAFT_FOLLOWER)
		return;
	if (checkpoint.member_id == r->id && checkpoint.index > r->commit_index)
		inject_commit_index(c, &checkpoint);
	if (checkpoint.member_id == r->id)
		restore_term_history(c, &checkpoint);
}

/* Limit the checkpoint to locally stored entries: a leader's entries can be committed by followers
 * before they reach its own disk. */
void commit_checkpoint_save_if_due(struct consensus *c)
{
	const struct raft *r = &c->raft;
	struct commit_checkpoint checkpoint;

	checkpoint.member_id = r->id;
	checkpoint.index = r->last_applied < r->last_stored ? r->last_applied : r->last_stored;
	if (checkpoint.index <= c->checkpointed_index || c->failed || c->disk_stalled)
		return;
	if (c->snapshotter.total_bytes - c->checkpointed_bytes < c->config.checkpoint_bytes &&
	    c->last_ms - c->checkpointed_ms < CHECKPOINT_INTERVAL_MS)
		return;
	checkpoint.term = trail_term(&r->trail, checkpoint.index);
	checkpoint.terms = c->terms;
	if (checkpoint.term == 0 || !c->chunks->save_checkpoint(c->chunks, &checkpoint))
		return;
	c->checkpointed_bytes = c->snapshotter.total_bytes;
	c->checkpointed_index = checkpoint.index;
	c->checkpointed_ms = c->last_ms;
}
