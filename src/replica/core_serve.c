/* The leader's handling of reads and writes, both local and forwarded by other members. */
#include <assert.h>
#include <string.h>

#include "replica/core_internal.h"

/* Deliver the result of a write to the local request or to the peer that forwarded it. */
static void answer_write(struct core *c, const struct asker *to, enum status st, uint64_t index,
                         const uint8_t *result, size_t len)
{
	struct forward f = {.type = FORWARD_DONE,
	                    .request = to->request,
	                    .st = st,
	                    .index = index,
	                    .bytes = result,
	                    .len = len};
	struct request *q;

	if (!to->local) {
		core_forward(c, to->peer, &f, TRAFFIC_NORMAL);
		return;
	}
	q = requests_find(&c->requests, to->request);
	if (q == NULL)
		return; /* already timed out */
	if (st == ST_NOT_LEADER || st == ST_UNKNOWN || st == ST_BUSY)
		/* a retry keeps its sequence number, so it is deduplicated */
		requests_requeue(&c->requests, q);
	else if (st != ST_OK && q->sent_again)
		/* This attempt was rejected, but an earlier one may have been applied. */
		requests_finish(&c->requests, q, ST_UNKNOWN, NULL, 0);
	else
		requests_finish(&c->requests, q, st, result, len);
}

static void answer_read(struct core *c, const struct asker *to, enum status st, uint64_t index)
{
	struct forward f = {
	    .type = FORWARD_INDEX, .request = to->request, .st = st, .index = index};
	struct read_batch *batch;

	if (!to->local) {
		/* The member cannot serve the read until it has applied this index. */
		if (st == ST_OK)
			consensus_expedite_commit(c->consensus);
		core_forward(c, to->peer, &f, TRAFFIC_URGENT);
		return;
	}
	batch = requests_find_batch(&c->requests, to->request);
	if (batch == NULL)
		return;
	if (st != ST_OK) {
		requests_drop_batch(&c->requests, batch);
		return;
	}
	batch->confirmed = true;
	batch->index = index;
}

/* Propose a command and stamp it with the leader's log clock, regardless of which node received it
 * (see log_clock.h). */
static enum status propose(struct core *c, const struct proposal *p, const uint8_t *bytes,
                           size_t len)
{
	uint8_t *proposed;
	enum status st;

	if (command_type_of(bytes) == COMMAND_MARK)
		consensus_flush(
		    c->consensus); /* a digest checkpoint must start a log entry, so that the preceding state has an index */
	st = consensus_propose(c->consensus, (uint64_t)(uintptr_t)p, bytes, len, &proposed);
	if (st == ST_OK)
		command_stamp_time(proposed, core_log_ms(c), c->ops.wall_ms(c->ops.arg));
	return st;
}

void core_propose(struct core *c, const struct asker *from, const uint8_t *bytes, size_t len)
{
	struct proposal *p;
	enum status st;

	if (c->consensus == NULL || c->view.role != ROLE_LEADER) {
		answer_write(c, from, ST_NOT_LEADER, 0, NULL, 0);
		return;
	}
	if (command_upgrades_to(bytes, len) > store_newest(c->store)) {
		answer_write(c, from, ST_UNSUPPORTED, 0, NULL, 0);
		return;
	}
	p = serve_propose(&c->serve, from);
	if (p == NULL) {
		answer_write(c, from, ST_BUSY, 0, NULL, 0);
		return;
	}
	p->appends_event = command_type_of(bytes) == COMMAND_APPEND;
	st = propose(c, p, bytes, len);
	if (st != ST_OK) {
		answer_write(c, from, st, 0, NULL, 0);
		serve_forget(&c->serve, p);
	}
}

/* Return true if ERLMCP_QUORUM_SIZE requires more than a majority of the voters. */
static bool strict_quorum(const struct core *c)
{
	return c->config.cluster.quorum_size / 2 > c->view.n_voters / 2;
}

void core_proposed(void *arg, uint64_t tag, enum status st, uint64_t index, const uint8_t *result,
                   size_t len)
{
	static const uint8_t nothing[1];
	struct core *c = arg;
	/* The tag is the address that core_propose() gave.
	 * NOLINTNEXTLINE(performance-no-int-to-ptr) */
	struct proposal *p = (struct proposal *)(uintptr_t)tag;

	/* Forwarded calls and their results reach other nodes as stream events. */
	if (st == ST_OK && p->appends_event)
		consensus_expedite_commit(c->consensus);
	if (st == ST_OK && strict_quorum(c)) {
		if (serve_ask(&c->serve, &p->from, c->view.term, index,
		              result == NULL ? nothing : result, len) == NULL)
			answer_write(c, &p->from, ST_UNKNOWN, 0, NULL, 0);
	} else {
		answer_write(c, &p->from, st, index, result, len);
	}
	serve_forget(&c->serve, p);
}

void core_note_read(struct core *c, const struct asker *from)
{
	if (c->consensus == NULL || c->view.role != ROLE_LEADER) {
		answer_read(c, from, ST_NOT_LEADER, 0);
		return;
	}
	/* The read index is recorded when the round starts, because only then is an entry of this
	 * term known to be committed (Raft thesis, 6.4). */
	if (serve_ask(&c->serve, from, c->view.term, 0, NULL, 0) == NULL)
		answer_read(c, from, ST_BUSY, 0);
}

/* Handle a follower's read index request. A follower sends it only to the leader of its current
 * term, and only after the reads arrived. It therefore proves that the follower had not voted in a
 * later term by then, which is all that a confirmation round would learn from it. */
static void take_read(struct core *c, const struct asker *from)
{
	core_sample(c);
	if (c->view.term_committed &&
	    cluster_confirmed_by(c->cluster, &c->view, from->peer, c->ops.now_us(c->ops.arg)))
		answer_read(c, from, ST_OK, c->view.commit);
	else
		core_note_read(c, from);
}

/* Use the current commit index as the read index of every read that joins the next round. */
static void note_indexes(struct core *c)
{
	struct queue *pos;

	for (pos = c->serve.asks.prev; pos != &c->serve.asks; pos = pos->prev) {
		struct ask *a = CONTAINER_OF(pos, struct ask, link);

		if (a->round != 0)
			break;
		if (!a->write)
			a->index = c->view.commit;
	}
}

void core_open_round(struct core *c)
{
	struct cluster_event ev;
	struct cluster_actions actions;
	uint64_t round;

	if (!serve_wants_round(&c->serve))
		return;
	core_sample(c);
	core_drop_stale_asks(c);
	if (!serve_wants_round(&c->serve))
		return;
	if (!c->view.term_committed) {
		consensus_settle(c->consensus);
		return; /* retried in the next iteration */
	}
	note_indexes(c);
	ev = core_cluster_event(c, CLUSTER_TICK);
	if (cluster_open_round(c->cluster, &ev, &round, &actions) != ST_OK)
		/* fenced: the requests fail when their senders time out or are fenced */
		return;
	serve_join_round(&c->serve, round);
	core_perform(c, &actions);
}

void core_confirmed(struct core *c, uint64_t term, uint64_t round)
{
	struct ask *a;

	while ((a = serve_confirmed(&c->serve, term, round)) != NULL) {
		if (a->write)
			answer_write(c, &a->from, ST_OK, a->index, a->result, a->len);
		else
			answer_read(c, &a->from, ST_OK, a->index);
		serve_drop(&c->serve, a);
	}
}

void core_drop_stale_asks(struct core *c)
{
	const uint64_t term = c->view.role == ROLE_LEADER ? c->view.term : 0;
	struct ask *a;

	while ((a = serve_stale(&c->serve, term)) != NULL) {
		if (a->write)
			answer_write(c, &a->from, ST_UNKNOWN, 0, NULL, 0);
		else
			answer_read(c, &a->from, ST_NOT_LEADER, 0);
		serve_drop(&c->serve, a);
	}
}

/* Handle the leader's reply to a write that this node forwarded. */
static void take_done(struct core *c, const struct forward *f)
{
	const struct asker self = {.local = true, .request = f->request};

	if (f->st == ST_NOT_LEADER || f->st == ST_UNKNOWN || f->st == ST_BUSY)
		return; /* core_poll_requests() resends it after the retry interval */
	answer_write(c, &self, f->st, f->index, f->bytes, f->len);
}

void core_take_forward(struct core *c, const char *peer, const uint8_t *bytes, size_t len)
{
	struct asker from = {.local = false};
	struct fault fault;
	struct forward f;

	if (forward_decode(bytes, len, &f) != ST_OK || strlen(peer) >= sizeof from.peer)
		return;
	memcpy(from.peer, peer, strlen(peer) + 1);
	from.request = f.request;
	switch (f.type) {
	case FORWARD_WRITE:
		if (command_check(f.bytes, f.len, &fault) != ST_OK)
			answer_write(c, &from, ST_INVALID, 0, NULL, 0);
		else
			core_propose(c, &from, f.bytes, f.len);
		break;
	case FORWARD_READ:
		take_read(c, &from);
		break;
	case FORWARD_DONE:
		take_done(c, &f);
		break;
	case FORWARD_INDEX:
		from.local = true;
		answer_read(c, &from, f.st, f.index);
		break;
	case FORWARD_ORDER:
		core_take_order(c, &from, f.bytes, f.len);
		break;
	case FORWARD_ORDERED:
		core_take_ordered(c, &f);
		break;
	case FORWARD_PRESENT:
		core_take_present(c, cluster_peer_id(c->cluster, peer), &f);
		break;
	}
}
