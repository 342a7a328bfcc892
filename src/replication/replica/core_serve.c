/* The leader's handling of reads and writes, both local and forwarded by other members. */
#include <string.h>

#include "replication/replica/core_internal.h"

/* Deliver the result of a write to the local request or to the peer that forwarded it. */
static void reply_to_write(struct core *c, const struct requester *to, enum status st,
                           uint64_t index, const uint8_t *result, size_t len)
{
	struct forward_message f = {.type = FORWARD_WRITE_REPLY,
	                            .request_id = to->request_id,
	                            .st = st,
	                            .index = index,
	                            .bytes = result,
	                            .len = len};
	struct request *q;

	if (!to->local) {
		core_forward(c, to->peer, &f, TRAFFIC_NORMAL);
		return;
	}
	q = requests_find(&c->requests, to->request_id);
	if (q == NULL)
		return; /* already timed out */
	if (st == ST_NOT_LEADER || st == ST_UNKNOWN || st == ST_BUSY)
		/* a retry keeps its sequence number, so it is deduplicated */
		requests_requeue(&c->requests, q);
	else if (st != ST_OK && q->resent)
		/* This attempt was rejected, but an earlier one may have been applied. */
		requests_finish(&c->requests, q, ST_UNKNOWN, NULL, 0);
	else
		requests_finish(&c->requests, q, st, result, len);
}

static void reply_to_read(struct core *c, const struct requester *to, enum status st,
                          uint64_t index)
{
	struct forward_message f = {
	    .type = FORWARD_READ_REPLY, .request_id = to->request_id, .st = st, .index = index};
	struct read_batch *batch;

	if (!to->local) {
		/* The member cannot serve the read until it has applied this index. */
		if (st == ST_OK)
			consensus_expedite_commit(c->consensus, to->peer);
		core_forward(c, to->peer, &f, TRAFFIC_URGENT);
		return;
	}
	batch = requests_find_batch(&c->requests, to->request_id);
	if (batch == NULL || batch->confirmed)
		return;
	if (st != ST_OK) {
		requests_requeue_batch(&c->requests, batch);
		return;
	}
	requests_confirm_batch(&c->requests, batch, index);
}

/* Propose a command and stamp it with the leader's log clock, regardless of which node received it
 * (see log_clock.h). */
static enum status propose_with_timestamp(struct core *c, struct proposal *p, const uint8_t *bytes,
                                          size_t len)
{
	const bool is_quiet = command_is_quiet(bytes, len);
	uint8_t *proposed;
	enum status st;

	if (command_type_of(bytes) == COMMAND_CHECKPOINT)
		consensus_flush(c->consensus); /* a digest checkpoint must start a log entry, so
		                                  that the preceding state has an index */
	st = consensus_propose(c->consensus, (uint64_t)(uintptr_t)p, bytes, len, &proposed);
	if (st != ST_OK)
		return st;
	command_stamp_time(proposed, core_log_ms(c), c->ops.wall_ms(c->ops.arg));
	if (command_is_deferrable(bytes, len))
		consensus_defer_proposal(c->consensus);
	if (is_quiet)
		consensus_quiet_proposal(c->consensus);
	p->is_read_back = !is_quiet && command_type_of(bytes) == COMMAND_APPEND;
	return ST_OK;
}

void core_propose(struct core *c, const struct requester *from, const uint8_t *bytes, size_t len)
{
	struct proposal *p;
	enum status st;

	if (c->consensus == NULL || c->view.role != ROLE_LEADER) {
		reply_to_write(c, from, ST_NOT_LEADER, 0, NULL, 0);
		return;
	}
	if (command_upgrade_version(bytes, len) > store_max_version(c->store)) {
		reply_to_write(c, from, ST_UNSUPPORTED, 0, NULL, 0);
		return;
	}
	p = leader_pending_add_proposal(&c->pending, from);
	if (p == NULL) {
		reply_to_write(c, from, ST_BUSY, 0, NULL, 0);
		return;
	}
	st = propose_with_timestamp(c, p, bytes, len);
	if (st != ST_OK) {
		reply_to_write(c, from, st, 0, NULL, 0);
		leader_pending_remove_proposal(&c->pending, p);
	}
}

/* Return true if ERLMCP_QUORUM_SIZE requires more than a majority of the voters. */
static bool quorum_exceeds_majority(const struct core *c)
{
	return c->config.cluster.quorum_size / 2 > c->view.n_voters / 2;
}

void core_on_proposal_done(void *arg, uint64_t tag, enum status st, uint64_t index,
                           const uint8_t *result, size_t len)
{
	static const uint8_t empty[1];
	struct core *c = arg;
	/* The tag is the address that core_propose() gave.
	 * NOLINTNEXTLINE(performance-no-int-to-ptr) */
	struct proposal *p = (struct proposal *)(uintptr_t)tag;

	/* The owner of a call reads its journal back before it goes on. */
	if (st == ST_OK && p->is_read_back && !p->from.local)
		consensus_expedite_commit(c->consensus, p->from.peer);
	if (st == ST_OK && quorum_exceeds_majority(c)) {
		if (leader_pending_add_reply(&c->pending, &p->from, c->view.term, index,
		                             result == NULL ? empty : result, len) == NULL)
			reply_to_write(c, &p->from, ST_UNKNOWN, 0, NULL, 0);
	} else {
		reply_to_write(c, &p->from, st, index, result, len);
	}
	leader_pending_remove_proposal(&c->pending, p);
}

void core_queue_read(struct core *c, const struct requester *from)
{
	if (c->consensus == NULL || c->view.role != ROLE_LEADER) {
		reply_to_read(c, from, ST_NOT_LEADER, 0);
		return;
	}
	/* The read index is recorded when the round starts, because only then is an entry of this
	 * term known to be committed (Raft thesis, 6.4). */
	if (leader_pending_add_reply(&c->pending, from, c->view.term, 0, NULL, 0) == NULL)
		reply_to_read(c, from, ST_BUSY, 0);
}

/* Handle a follower's read index request. A follower sends it only to the leader of its current
 * term, and only after the reads arrived. It therefore proves that the follower had not voted in a
 * later term by then, which is all that a confirmation round would learn from it. */
static void handle_read_request(struct core *c, const struct requester *from)
{
	core_refresh_view(c);
	if (c->view.term_committed &&
	    cluster_has_quorum_with(c->cluster, &c->view, from->peer, c->ops.now_us(c->ops.arg)))
		reply_to_read(c, from, ST_OK, c->view.commit);
	else
		core_queue_read(c, from);
}

/* Use the current commit index as the read index of every read that joins the next round. */
static void assign_read_indexes(struct core *c)
{
	struct queue *pos;

	for (pos = c->pending.replies.prev; pos != &c->pending.replies; pos = pos->prev) {
		struct pending_reply *reply = CONTAINER_OF(pos, struct pending_reply, link);

		if (reply->round != 0)
			break;
		if (!reply->write)
			reply->index = c->view.commit;
	}
}

void core_start_round(struct core *c)
{
	struct cluster_event ev;
	struct cluster_actions actions;
	uint64_t round;

	if (!leader_pending_needs_round(&c->pending))
		return;
	core_refresh_view(c);
	core_fail_stale_replies(c);
	if (!leader_pending_needs_round(&c->pending))
		return;
	if (!c->view.term_committed) {
		consensus_ensure_term_entry(c->consensus);
		return; /* retried in the next iteration */
	}
	assign_read_indexes(c);
	ev = core_cluster_event(c, CLUSTER_TICK);
	if (cluster_start_round(c->cluster, &ev, &round, &actions) != ST_OK)
		/* fenced: the requests fail when their senders time out or are fenced */
		return;
	leader_pending_assign_round(&c->pending, round);
	core_run_actions(c, &actions);
}

void core_on_round_confirmed(struct core *c, uint64_t term, uint64_t round)
{
	struct pending_reply *reply;

	while ((reply = leader_pending_peek_confirmed(&c->pending, term, round)) != NULL) {
		if (reply->write)
			reply_to_write(c, &reply->from, ST_OK, reply->index, reply->result,
			               reply->len);
		else
			reply_to_read(c, &reply->from, ST_OK, reply->index);
		leader_pending_remove_reply(&c->pending, reply);
	}
}

void core_fail_stale_replies(struct core *c)
{
	const uint64_t term = c->view.role == ROLE_LEADER ? c->view.term : 0;
	struct pending_reply *reply;

	while ((reply = leader_pending_peek_stale(&c->pending, term)) != NULL) {
		if (reply->write)
			reply_to_write(c, &reply->from, ST_UNKNOWN, 0, NULL, 0);
		else
			reply_to_read(c, &reply->from, ST_NOT_LEADER, 0);
		leader_pending_remove_reply(&c->pending, reply);
	}
}

/* Handle the leader's reply to a write that this node forwarded. */
static void handle_write_reply(struct core *c, const struct forward_message *f)
{
	const struct requester self = {.local = true, .request_id = f->request_id};

	if (f->st == ST_NOT_LEADER || f->st == ST_UNKNOWN || f->st == ST_BUSY)
		return; /* core_poll_requests() resends it after the retry interval */
	requests_mark_answered(&c->requests, f->request_id, c->ops.now_us(c->ops.arg));
	reply_to_write(c, &self, f->st, f->index, f->bytes, f->len);
}

void core_handle_forward(struct core *c, const char *peer, const uint8_t *bytes, size_t len)
{
	struct requester from = {.local = false};
	struct parse_error fault;
	struct forward_message f;

	if (forward_decode(bytes, len, &f) != ST_OK || strlen(peer) >= sizeof from.peer)
		return;
	memcpy(from.peer, peer, strlen(peer) + 1);
	from.request_id = f.request_id;
	switch (f.type) {
	case FORWARD_WRITE:
		if (command_check(f.bytes, f.len, &fault) != ST_OK)
			reply_to_write(c, &from, ST_INVALID, 0, NULL, 0);
		else
			core_propose(c, &from, f.bytes, f.len);
		break;
	case FORWARD_READ:
		handle_read_request(c, &from);
		break;
	case FORWARD_WRITE_REPLY:
		handle_write_reply(c, &f);
		break;
	case FORWARD_READ_REPLY:
		from.local = true;
		reply_to_read(c, &from, f.st, f.index);
		break;
	case FORWARD_MEMBERSHIP:
		core_handle_membership_request(c, &from, f.bytes, f.len);
		break;
	case FORWARD_MEMBERSHIP_REPLY:
		core_handle_membership_reply(c, &f);
		break;
	case FORWARD_PRESENCE:
		core_handle_presence(c, cluster_peer_id(c->cluster, peer), &f);
		break;
	}
}
