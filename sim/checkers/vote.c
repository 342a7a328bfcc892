/* Vote checkers: a node votes at most once per term, and never while its promise to a leader is in
 * effect.
 *
 * A promise is sent in a heartbeat. It binds the voter's incarnation, on the voter's own clock,
 * even across restarts. It ends early only if the leader releases its lease in a leadership
 * transfer, is superseded, or dies. Death refers to the process that was leader, not to a later
 * process on the same node. */
#include <inttypes.h>

#include "lib/base/cursor.h"
#include "replication/cluster/wire.h"
#include "sim/checkers/internal.h"
#include "sim/environment/process.h"

/* Message kinds, flags and offsets of wire format version 1; see
 * src/replication/replica/core_links.c and replication/consensus/wire.h. */
enum {
	KIND_REQUEST_VOTE = 3,
	KIND_VOTE_RESULT = 4,
	KIND_TRANSFER = 7,
	FLAG_GRANTED = 1,
	FLAG_PRE_VOTE = 2,
	REQUEST_FLAGS_OFFSET = 34,
	RESULT_FLAGS_OFFSET = 10,
	HEARTBEAT_BEFORE_SENT = 4,     /* heartbeat bytes that precede the send time */
	HEARTBEAT_BEFORE_PROMISE = 64, /* bytes between the send time and the promise */
};

static struct vote *find_vote_slot(struct checks *k, uint64_t voter, uint64_t term)
{
	uint64_t at = (voter ^ term * UINT64_C(0x9E3779B97F4A7C15)) % VOTES_MAX;

	for (unsigned i = 0; i < VOTES_MAX; i++) {
		struct vote *v = &k->votes[(at + i) % VOTES_MAX];

		if (v->voter == 0 || (v->voter == voter && v->term == term))
			return v;
	}
	return NULL;
}

uint64_t vote_lookup(struct checks *k, uint64_t voter, uint64_t term)
{
	const struct vote *v = find_vote_slot(k, voter, term);

	return v == NULL || v->voter == 0 ? 0 : v->candidate;
}

void check_on_vote(struct node *node, raft_term term, raft_id vote)
{
	struct world *w = node->world;
	uint64_t voter = node->disk.image.identity.raft_id;
	struct vote *v = find_vote_slot(w->checks, voter, term);

	if (vote == 0 || v == NULL)
		return;
	if (v->voter != 0 && !v->erased && v->candidate != vote)
		world_fail(w, CHECK_VOTE, "%s voted twice in term %llu", node->name, term);
	*v = (struct vote){.voter = voter, .term = term, .candidate = vote};
}

void check_on_votes_rolled_back(struct node *node)
{
	const struct disk_image *image = &node->disk.image;
	const uint64_t first_erased_term = image->vote == 0 ? image->term : image->term + 1;

	for (unsigned i = 0; i < VOTES_MAX; i++) {
		struct vote *v = &node->world->checks->votes[i];

		if (v->voter == image->identity.raft_id && v->term >= first_erased_term)
			v->erased = true;
	}
}

void vote_check_reported_once(struct node *node, uint64_t term)
{
	struct node_watch *watch = &node->world->checks->watches[node->index];

	if (term <= watch->reported_vote_term)
		world_fail(node->world, CHECK_VOTE,
		           "%s reported its vote in term %" PRIu64 " more than once", node->name,
		           term);
	watch->reported_vote_term = term;
}

void promise_check_on_send(struct node *from, const uint8_t *bytes, size_t len)
{
	struct promise *p = &from->world->checks->watches[from->index].promise;
	const struct raft_view *view = core_raft_view(from->core);
	struct cursor c = cursor_of(bytes, len);
	struct wire_header header;
	const uint8_t *skipped;
	uint64_t sent_us;
	uint64_t promise_us;

	if (wire_get_header(&c, &header) != ST_OK || header.type != WIRE_HEARTBEAT ||
	    cursor_bytes(&c, HEARTBEAT_BEFORE_SENT, &skipped) != ST_OK ||
	    cursor_u64(&c, &sent_us) != ST_OK ||
	    cursor_bytes(&c, HEARTBEAT_BEFORE_PROMISE, &skipped) != ST_OK ||
	    cursor_u64(&c, &promise_us) != ST_OK || promise_us == 0)
		return;
	*p = (struct promise){.voter = header.raft_id,
	                      .leader_id = view->leader_id,
	                      .term = view->term,
	                      .until_us = (int64_t)(sent_us + promise_us)};
}

/* Return true if the leader that received the promise announced a leadership transfer to candidate,
 * which may then win the next term. */
static bool promise_released(const struct world *w, const struct promise *p, uint64_t candidate,
                             uint64_t term)
{
	return p->term < SIM_TERMS_MAX && w->checks->transfer_targets[p->term] == candidate &&
	       term == p->term + 1;
}

/* Return true if a leader was elected after the promise's term and before term. A majority was then
 * free to vote, so the remaining promises cannot sustain the old leader's lease. */
static bool promise_superseded(const struct checks *k, const struct promise *p, uint64_t term)
{
	for (uint64_t t = p->term + 1; t < term && t < SIM_TERMS_MAX; t++) {
		if (k->leaders[t] != 0)
			return true;
	}
	return false;
}

/* Return true if the process that was leader in term has exited. If none was recorded, it died in
 * the loop iteration in which it won. */
static bool leader_dead(const struct world *w, uint64_t term)
{
	const uint64_t leader_process =
	    term < SIM_TERMS_MAX ? w->checks->leader_processes[term] : 0;
	const struct node *node;

	if (leader_process == 0)
		return true;
	node = &w->nodes[(leader_process & 0xFF) - 1];
	return node->state == PROCESS_DOWN || node_process_id(node) != leader_process;
}

void vote_check_leader_dead(struct node *node, uint64_t term)
{
	if (!leader_dead(node->world, term))
		world_fail(node->world, CHECK_PROMISE,
		           "%s declared the leader of term %" PRIu64
		           " dead, but it is still running",
		           node->name, term);
}

static void check_promise(struct node *voter, uint64_t candidate, uint64_t term)
{
	struct world *w = voter->world;
	struct promise *p = &w->checks->watches[voter->index].promise;
	int64_t left_us = p->until_us - clock_read(voter, process_now(voter));

	if (p->voter != voter->disk.image.identity.raft_id || left_us <= 0 ||
	    candidate == p->leader_id || promise_superseded(w->checks, p, term) ||
	    leader_dead(w, p->term))
		return;
	if (promise_released(w, p, candidate, term)) {
		p->until_us = 0; /* the leader has released its lease for the rest of that term */
		return;
	}
	world_fail(w, CHECK_PROMISE,
	           "%s voted in term %" PRIu64 " although its promise from term %" PRIu64
	           " is valid for another %" PRId64 " us",
	           voter->name, term, p->term, left_us);
}

/* Check that a restarted process neither requests nor grants a vote or pre-vote until the longest
 * promise that its predecessor could have made has expired. */
static void check_restart_vote_delay(struct node *from, bool is_request)
{
	struct world *w = from->world;
	const struct identity *id = &from->disk.image.identity;
	const struct raft_view *view = core_raft_view(from->core);
	int64_t uptime_us = clock_read(from, process_now(from)) - from->start_local_us;

	/* A process that started with an empty disk has no earlier promises. */
	if (!from->promises_lost || view->n_voters == 1)
		return;
	if (uptime_us < (int64_t)id->promise_max_ms * 1000)
		world_fail(w, CHECK_PROMISE, "%s %s a vote only %" PRId64 " ms after restarting",
		           from->name, is_request ? "requests" : "gives", uptime_us / 1000);
}

static void record_transfer(struct node *from, uint64_t term, struct cursor *c)
{
	struct node_watch *watch = &from->world->checks->watches[from->index];
	uint64_t candidate;

	if (cursor_u64(c, &candidate) != ST_OK)
		return;
	if (term < SIM_TERMS_MAX)
		from->world->checks->transfer_targets[term] = candidate;
	watch->released_term = term;
}

static bool is_pre_vote(const uint8_t *bytes, size_t len, bool is_request)
{
	size_t at = is_request ? REQUEST_FLAGS_OFFSET : RESULT_FLAGS_OFFSET;

	return len > at && (bytes[at] & FLAG_PRE_VOTE) != 0;
}

/* Check that a vote, including a candidate's vote for itself, is persisted before it is sent. Does
 * not apply to pre-votes. */
static void check_vote_persisted(struct node *from, uint64_t candidate, uint64_t term)
{
	const struct disk_image *m = &from->disk.image;

	if (m->term < term || (m->term == term && m->vote != candidate))
		world_fail(from->world, CHECK_VOTE,
		           "%s sent a vote in term %" PRIu64 " before persisting it", from->name,
		           term);
}

void vote_check_on_send(struct node *from, const struct node *to, const uint8_t *bytes, size_t len)
{
	struct cursor c = cursor_of(bytes, len);
	const uint8_t *header;
	uint64_t term;
	bool is_request;

	if (cursor_bytes(&c, 2, &header) != ST_OK || cursor_u64(&c, &term) != ST_OK)
		return;
	is_request = header[1] == KIND_REQUEST_VOTE;
	if (header[1] == KIND_TRANSFER) {
		record_transfer(from, term, &c);
	} else if (is_request ||
	           (header[1] == KIND_VOTE_RESULT && len > 10 && (bytes[10] & FLAG_GRANTED))) {
		check_restart_vote_delay(from, is_request);
		check_promise(from, (is_request ? from : to)->disk.image.identity.raft_id, term);
		if (!is_pre_vote(bytes, len, is_request))
			check_vote_persisted(
			    from, (is_request ? from : to)->disk.image.identity.raft_id, term);
	}
}
