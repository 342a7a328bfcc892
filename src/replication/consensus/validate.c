/* Validation of all input to libraft. libraft aborts the process on messages that are well-formed
 * but inconsistent, and mishandles a few valid ones, so every message is checked here first. These
 * are the assertions in libraft 0.22.1 that a message can reach:
 *
 *  libraft file                Assumption                            Enforced by
 *  recv_*.c                    ID > 0, address is set                validate_message()
 *  recv_append_entries.c       not leader in the sender's term       is_second_leader()
 *  recv_append_entries.c       entries share one non-NULL batch      wire_copy_entries()
 *  recv_append_entries.c       last index >= message's last index    trim_compacted_entries()
 *  recv_install_snapshot.c     not leader in the sender's term       is_second_leader()
 *  recv_install_snapshot.c     log covers an unneeded snapshot       dispute_rejects_leader()
 *  recv_request_vote_result.c  granted pre-vote term <= next term    check_vote_result()
 *  recv_request_vote_result.c  result is in our term, or ignored     check_vote_result()
 *  legacy.c, recvCb()          no conflict with a committed entry    dispute_rejects_leader()
 *  replication.c               previous term is 0 only at index 0    check_append()
 *  replication.c               entry terms are nonzero               check_entry()
 *  replication.c               new entries follow the last one       trim_compacted_entries()
 *  replication.c               snapshot index and term are nonzero   check_snapshot()
 *  replication.c               state is follower while persisting    no campaign meanwhile
 *  trail.c                     terms never decrease                  check_entries()
 *  trail.c                     truncation is within the log          dispute_rejects_leader()
 *  membership.c                configuration entries decode          check_entry()
 *  configuration.c             buffers long enough, IDs nonzero      wire_config_is_valid()
 *  progress.c                  rejected index > match index          check_append_result()
 *  progress.c                  last index < rejected index           corrected by libraft
 *  legacy.c                    applied <= committed                  clamp_leader_commit()
 *  legacy.c                    no install while taking a snapshot    check_snapshot()
 *  uv_append.c                 entry sizes are multiples of 8        check_entry()
 *
 * libraft bugs that trigger no assertion, and their workarounds:
 *
 *  - A configuration entry that is not first in its message is recorded under the index of the
 *    first entry. receive.c delivers it in a separate message.
 *  - A second snapshot received during an install is leaked. See check_snapshot().
 *  - Unsolicited vote results increase the term. See check_vote_result().
 *  - Replies to the leader of an older term acknowledge an uninitialized index. See
 *    sanitize_stale_term_reply() in outbox.c. */
#include <string.h>

#include "replication/consensus/dispute.h"
#include "replication/consensus/entry_index.h"
#include "replication/consensus/internal.h"

static enum status reject_message(struct consensus *c, raft_id from, const char *reason)
{
	consensus_anomaly(c, "rejected Raft message from member %llu: %s", from, reason);
	return ST_INVALID;
}

/* Drop a message that a change of leader or of membership has overtaken, which is routine. */
static enum status drop_late_message(struct consensus *c, raft_id from, const char *reason)
{
	consensus_trace(c, 2, "dropped Raft message from member %llu: %s", from, reason);
	return ST_INVALID;
}

/* Return true if the sender claims to lead the current term, which already has a different leader.
 * Raft elects at most one leader per term, so the sender is faulty or has lost its disk. */
static bool is_second_leader(const struct consensus *c, raft_id from, raft_term term)
{
	raft_id leader = consensus_leader_id(c);

	return term == c->raft.current_term && leader != 0 && leader != from;
}

static const char *check_entry(const struct wire_entry *e)
{
	if (e->term == 0)
		return "log entry has term 0";
	if (e->type < RAFT_COMMAND || e->type > RAFT_CHANGE)
		return "log entry has an unknown type";
	if (e->len == 0 || e->len % 8 != 0)
		return "log entry size is 0 or not a multiple of 8";
	if (e->type == RAFT_CHANGE && !wire_config_is_valid(e->bytes, e->len))
		return "invalid Raft configuration";
	return NULL;
}

static const char *check_entries(const struct wire_raft_message *w)
{
	const struct raft_append_entries *m = &w->message.append_entries;
	struct wire_entry_iter iter = wire_iter_begin(w);
	raft_term term = m->prev_log_term;
	struct wire_entry e;

	while (wire_iter_next(&iter, &e)) {
		const char *reason = check_entry(&e);

		if (reason != NULL)
			return reason;
		if (e.term < term || e.term > m->term)
			return "entries out of order";
		term = e.term;
	}
	return NULL;
}

/* Drop the entries of an AppendEntries message that the local snapshot already covers. They are
 * committed and compacted, and libraft would mistake them for new entries. */
static void trim_compacted_entries(struct consensus *c, struct wire_raft_message *w)
{
	struct raft_append_entries *m = &w->message.append_entries;
	const struct raft_trail *t = &c->raft.trail;
	struct wire_entry_iter iter = wire_iter_begin(w);
	struct wire_entry e;
	raft_index index = m->prev_log_index;

	if (t->snapshot.index == 0 || index >= t->snapshot.index || index > t->offset ||
	    (index > 0 && trail_term(t, index) != 0) || (index == 0 && t->offset == 0))
		return;
	while (index < t->snapshot.index && wire_iter_next(&iter, &e))
		index++;
	w->entry_headers += (size_t)iter.pos * WIRE_ENTRY_HEADER_SIZE;
	w->payload += iter.offset;
	w->n -= iter.pos;
	m->prev_log_index = t->snapshot.index;
	m->prev_log_term = t->snapshot.term;
}

static enum status check_append(struct consensus *c, raft_id from, struct wire_raft_message *w)
{
	struct raft_append_entries *m = &w->message.append_entries;
	const char *reason;

	if (m->term == 0)
		return reject_message(c, from, "term 0");
	if ((m->prev_log_index == 0) != (m->prev_log_term == 0))
		return reject_message(c, from, "previous log index and term are inconsistent");
	if (m->prev_log_term > m->term)
		return reject_message(c, from, "previous log term exceeds the message's term");
	if (m->prev_log_index > INDEX_MAX)
		return reject_message(c, from, "previous log index is out of range");
	if (is_second_leader(c, from, m->term))
		return reject_message(c, from, "the current term already has another leader");
	reason = check_entries(w);
	if (reason != NULL)
		return reject_message(c, from, reason);
	if (m->term < c->raft.current_term)
		return ST_OK; /* libraft tells the sender that its term is stale */
	if (dispute_rejects_leader(c, from, w))
		return ST_INVALID;
	trim_compacted_entries(c, w);
	return ST_OK;
}

static enum status check_append_result(struct consensus *c, raft_id from,
                                       struct wire_raft_message *w)
{
	struct raft_append_entries_result *m = &w->message.append_entries_result;
	struct peer *peer = consensus_get_peer(c, from);
	raft_index match = 0;

	if (m->term == 0)
		return reject_message(c, from, "term 0");
	if (configuration_find(&c->raft.configuration, from) == NULL)
		return drop_late_message(c, from, "AppendEntries result from a non-member");
	if (peer != NULL) {
		peer->features = m->features;
		peer->capacity = m->capacity;
	}
	if (c->raft.state != RAFT_LEADER || m->term != c->raft.current_term)
		return ST_OK;
	if (m->rejected == 0 && m->last_log_index > trail_last_index(&c->raft.trail))
		return reject_message(c, from, "acknowledges entries that do not exist");
	if (m->rejected == 0 || raft_match_index(&c->raft, from, &match) != 0)
		return ST_OK;
	/* A rejection that is cleared below is still delivered, as proof that the follower is
	 * alive. */
	if (m->rejected <= match) {
		consensus_trace(c, 1,
		                "member %llu rejected entry %llu after acknowledging up to %llu",
		                from, m->rejected, match);
		m->rejected = 0;
		m->last_log_index = 0;
	} else if (m->rejected == peer_recent_snapshot(c, peer)) {
		m->rejected = 0;
		m->last_log_index = 0;
	} else if (m->last_log_index < match) {
		m->last_log_index = match;
	}
	return ST_OK;
}

static enum status check_vote(struct consensus *c, raft_id from, struct wire_raft_message *w)
{
	struct raft_request_vote *m = &w->message.request_vote;

	if (m->term == 0)
		return reject_message(c, from, "term 0");
	if (m->candidate_id != from)
		return reject_message(c, from, "candidate ID does not match the sender");
	if (dispute_rejects_candidate(c, from))
		return ST_INVALID;
	if (m->last_log_term > m->term || (m->last_log_index == 0) != (m->last_log_term == 0))
		return reject_message(c, from, "invalid last log index or term");
	if (c->ops.voting_suppressed(c->ops.arg))
		return ST_INVALID;
	/* libraft keeps setting disrupt_leader in later terms. Honor it only in the term after the
	 * one in which our leader announced a transfer to this candidate. */
	if (m->disrupt_leader && (m->pre_vote || c->transfer_grant.candidate != from ||
	                          c->transfer_grant.term + 1 != m->term))
		m->disrupt_leader = false;
	return ST_OK;
}

static enum status check_vote_result(struct consensus *c, raft_id from, struct wire_raft_message *w)
{
	struct raft_request_vote_result *m = &w->message.request_vote_result;
	raft_term requested_term;

	if (m->term == 0)
		return reject_message(c, from, "term 0");
	if (configuration_find(&c->raft.configuration, from) == NULL)
		return drop_late_message(c, from, "vote from a non-member");
	if (c->raft.state != RAFT_CANDIDATE)
		return ST_INVALID; /* late result: the election has ended */
	requested_term = c->raft.current_term + (c->raft.candidate_state.in_pre_vote ? 1 : 0);
	if (m->vote_granted && m->term > requested_term)
		return reject_message(c, from, "vote granted for a term that was not requested");
	return ST_OK;
}

static enum status check_snapshot(struct consensus *c, raft_id from, struct wire_raft_message *w)
{
	const struct raft_install_snapshot *m = &w->message.install_snapshot;
	struct parse_error fault;
	uint64_t index;

	if (m->term == 0 || m->last_index == 0 || m->last_term == 0 || m->last_term > m->term ||
	    m->last_index > INDEX_MAX)
		return reject_message(c, from, "invalid snapshot index or term");
	if (m->conf_index == 0 || m->conf_index > m->last_index ||
	    !wire_snapshot_config_is_valid(w))
		return reject_message(c, from, "snapshot has an invalid configuration");
	if (is_second_leader(c, from, m->term))
		return reject_message(c, from, "the current term already has another leader");
	if (m->term >= c->raft.current_term && dispute_rejects_leader(c, from, w))
		return ST_INVALID;
	/* Dropping the snapshot is safe because the leader resends it. A manifest is held back
	 * before it is installed. */
	if (c->raft.legacy.snapshot_install || c->raft.snapshot.installing)
		return ST_INVALID;
	if (c->raft.legacy.snapshot_taking && c->fetch.installing)
		return ST_INVALID;
	if (manifest_check(w->data, w->data_len, &fault, &index) != ST_OK)
		return reject_message(c, from, fault.reason);
	if (index > m->last_index)
		return reject_message(c, from, "snapshot's state is newer than its index");
	return ST_OK;
}

static enum status check_timeout_now(struct consensus *c, raft_id from, struct wire_raft_message *w)
{
	const struct raft_timeout_now *m = &w->message.timeout_now;

	if (m->term != c->raft.current_term || consensus_leader_id(c) != from)
		return drop_late_message(c, from, "TimeoutNow was not sent by the current leader");
	/* A node that has forgotten its promises not to vote must not vote, even for itself. */
	if (c->ops.voting_suppressed(c->ops.arg))
		return ST_INVALID;
	return ST_OK;
}

static enum status check_leader_transfer(struct consensus *c, raft_id from,
                                         struct wire_raft_message *w)
{
	if (w->transfer.term != c->raft.current_term || consensus_leader_id(c) != from)
		return drop_late_message(c, from,
		                         "leadership transfer was not sent by the current leader");
	if (w->transfer.candidate == 0)
		return reject_message(c, from, "leadership transfer has no target");
	return ST_OK;
}

static enum status (*const validators[])(struct consensus *c, raft_id from,
                                         struct wire_raft_message *w) = {
    [RAFT_APPEND_ENTRIES] = check_append,
    [RAFT_APPEND_ENTRIES_RESULT] = check_append_result,
    [RAFT_REQUEST_VOTE] = check_vote,
    [RAFT_REQUEST_VOTE_RESULT] = check_vote_result,
    [RAFT_INSTALL_SNAPSHOT] = check_snapshot,
    [RAFT_TIMEOUT_NOW] = check_timeout_now,
    [WIRE_LEADER_TRANSFER] = check_leader_transfer,
};

static raft_term message_term(const struct wire_raft_message *w)
{
	switch (w->kind) {
	case RAFT_APPEND_ENTRIES:
		return w->message.append_entries.term;
	case RAFT_APPEND_ENTRIES_RESULT:
		return w->message.append_entries_result.term;
	case RAFT_REQUEST_VOTE:
		return w->message.request_vote.term;
	case RAFT_REQUEST_VOTE_RESULT:
		return w->message.request_vote_result.term;
	case RAFT_INSTALL_SNAPSHOT:
		return w->message.install_snapshot.term;
	default:
		return 0;
	}
}

/* Return true if the message could make libraft block on the disk to persist a term or vote: it has
 * a higher term or is part of an election. */
static bool needs_disk_write(const struct consensus *c, const struct wire_raft_message *w)
{
	return w->kind == RAFT_REQUEST_VOTE || w->kind == RAFT_REQUEST_VOTE_RESULT ||
	       w->kind == RAFT_TIMEOUT_NOW || message_term(w) > c->raft.current_term;
}

enum status validate_message(struct consensus *c, raft_id from, struct wire_raft_message *w)
{
	if (from == 0 || from == c->raft.id)
		return reject_message(c, from, "invalid sender ID");
	if (message_term(w) > TERM_MAX)
		return reject_message(c, from, "term is out of range");
	/* Drop the message as if the network had lost it; Raft retries all of these. */
	if (c->disk_stalled && needs_disk_write(c, w))
		return ST_INVALID;
	if (w->kind == RAFT_REQUEST_VOTE && election_is_delayed(c, &w->message.request_vote))
		return ST_INVALID;
	return validators[w->kind](c, from, w);
}

static const char *check_loaded_entry(const struct raft_entry *entry, raft_index index,
                                      raft_term last)
{
	const struct wire_entry e = {entry->term, entry->type, entry->buf.base, entry->buf.len};
	const raft_index recorded = entry_index_get(e.type, e.bytes, e.len);

	if (recorded != 0 && recorded != index)
		return "entries are not at the indexes that they record; a segment is missing";
	if (entry->term < last)
		return "log entry terms decrease";
	return check_entry(&e);
}

static bool has_gap_before_log(const struct loaded_state *l)
{
	if (l->snapshot == NULL)
		return l->start != 1;
	return l->start > l->snapshot->index + 1;
}

enum status validate_loaded_state(const struct loaded_state *l, const char **reason)
{
	const struct raft_snapshot *s = l->snapshot;
	raft_term last = 0;
	size_t i;

	*reason = "log entries or a vote exist, but the stored term is 0";
	if (l->term == 0 && (l->vote != 0 || s != NULL || l->n > 0))
		return ST_CORRUPT;
	*reason = "the log does not begin with a configuration";
	if (s == NULL && l->n > 0 && (l->start != 1 || l->entries[0].type != RAFT_CHANGE))
		return ST_CORRUPT;
	*reason = "entries are missing after the snapshot";
	if (has_gap_before_log(l))
		return ST_CORRUPT;
	*reason = "invalid snapshot metadata";
	if (s != NULL && (s->index == 0 || s->term == 0 || s->term > l->term || s->n_bufs != 1 ||
	                  s->configuration.n == 0 || s->configuration.n > MEMBERS_MAX))
		return ST_CORRUPT;
	for (i = 0; i < l->n; i++) {
		*reason = check_loaded_entry(&l->entries[i], l->start + i, last);
		if (*reason != NULL)
			return ST_CORRUPT;
		last = l->entries[i].term;
	}
	*reason = "log entry term exceeds the stored term";
	return last > l->term ? ST_CORRUPT : ST_OK;
}
