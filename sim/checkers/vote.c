/* Vote checkers: a node votes at most once per term, and never while its promise to a leader is in
 * effect.
 *
 * A promise is sent in a heartbeat. It binds the voter's incarnation, on the voter's own clock,
 * even across restarts. It ends early only if the leader releases its lease in a leadership
 * transfer, is superseded, or dies. Death refers to the process that was leader, not to a later
 * process on the same node. */
#include <inttypes.h>

#include "base/cursor.h"
#include "cluster/wire.h"
#include "sim/checkers/internal.h"
#include "sim/environment/process.h"

/* Message kinds, flags and offsets of wire format version 1; see doc/protocol and
 * consensus/wire.h. */
enum {
	KIND_REQUEST_VOTE = 3,
	KIND_VOTE_RESULT = 4,
	KIND_HAND_OVER = 7,
	FLAG_GRANTED = 1,
	FLAG_PRE_VOTE = 2,
	REQUEST_FLAGS_AT = 34,
	RESULT_FLAGS_AT = 10,
	HEARTBEAT_BEFORE_SENT = 4,     /* heartbeat bytes that precede the send time */
	HEARTBEAT_BEFORE_PROMISE = 64, /* bytes between the send time and the promise */
};

static struct vote *vote_place(struct checks *k, uint64_t voter, uint64_t term)
{
	uint64_t at = (voter ^ term * UINT64_C(0x9E3779B97F4A7C15)) % VOTES_MAX;

	for (unsigned i = 0; i < VOTES_MAX; i++) {
		struct vote *v = &k->votes[(at + i) % VOTES_MAX];

		if (v->voter == 0 || (v->voter == voter && v->term == term))
			return v;
	}
	return NULL;
}

uint64_t vote_given(struct checks *k, uint64_t voter, uint64_t term)
{
	const struct vote *v = vote_place(k, voter, term);

	return v == NULL || v->voter == 0 ? 0 : v->candidate;
}

void check_voted(struct node *node, raft_term term, raft_id vote)
{
	struct world *w = node->world;
	uint64_t voter = node->disk.image.identity.raft_id;
	struct vote *v = vote_place(w->checks, voter, term);

	if (vote == 0 || v == NULL)
		return;
	if (v->voter != 0 && v->candidate != vote)
		world_fail(w, CHECK_VOTE, "%s votes twice in term %llu", node->name, term);
	*v = (struct vote){voter, term, vote};
}

void vote_told(struct node *node, uint64_t term)
{
	struct watched *watch = &node->world->checks->watches[node->at];

	if (term <= watch->told_term)
		world_fail(node->world, CHECK_VOTE,
		           "%s tells of its vote in term %" PRIu64 " again", node->name, term);
	watch->told_term = term;
}

void promise_sent(struct node *from, const uint8_t *bytes, size_t len)
{
	struct promise *p = &from->world->checks->watches[from->at].promise;
	const struct raft_view *view = core_view(from->core);
	struct cursor c = cursor_of(bytes, len);
	struct wire_head head;
	const uint8_t *skipped;
	uint64_t sent_us;
	uint64_t promise_us;

	if (wire_get_head(&c, &head) != ST_OK || head.type != WIRE_HEARTBEAT ||
	    cursor_bytes(&c, HEARTBEAT_BEFORE_SENT, &skipped) != ST_OK ||
	    cursor_u64(&c, &sent_us) != ST_OK ||
	    cursor_bytes(&c, HEARTBEAT_BEFORE_PROMISE, &skipped) != ST_OK ||
	    cursor_u64(&c, &promise_us) != ST_OK || promise_us == 0)
		return;
	*p = (struct promise){.voter = head.raft_id,
	                      .leader_id = view->leader_id,
	                      .term = view->term,
	                      .until_us = (int64_t)(sent_us + promise_us)};
}

/* Return true if the leader that received the promise announced a leadership transfer to candidate,
 * which may then win the next term. */
static bool given_back(const struct world *w, const struct promise *p, uint64_t candidate,
                       uint64_t term)
{
	return p->term < SIM_TERMS_MAX && w->checks->handed[p->term] == candidate &&
	       term == p->term + 1;
}

/* Return true if a leader was elected after the promise's term and before term. A majority was then
 * free to vote, so the remaining promises cannot sustain the old leader's lease. */
static bool overtaken(const struct checks *k, const struct promise *p, uint64_t term)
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
	const uint64_t reign = term < SIM_TERMS_MAX ? w->checks->reigns[term] : 0;
	const struct node *node;

	if (reign == 0)
		return true;
	node = &w->nodes[(reign & 0xFF) - 1];
	return node->state == PROCESS_DOWN || reign_of(node) != reign;
}

void death_believed(struct node *node, uint64_t term)
{
	if (!leader_dead(node->world, term))
		world_fail(node->world, CHECK_PROMISE,
		           "%s takes the leader of term %" PRIu64 " for dead, and it lives",
		           node->name, term);
}

static void check_promise(struct node *voter, uint64_t candidate, uint64_t term)
{
	struct world *w = voter->world;
	struct promise *p = &w->checks->watches[voter->at].promise;
	int64_t left_us = p->until_us - clock_read(voter, process_now(voter));

	if (p->voter != voter->disk.image.identity.raft_id || left_us <= 0 ||
	    candidate == p->leader_id || overtaken(w->checks, p, term) || leader_dead(w, p->term))
		return;
	if (given_back(w, p, candidate, term)) {
		p->until_us =
		    0; /* the leader has released its lease for the rest of that term */
		return;
	}
	world_fail(w, CHECK_PROMISE,
	           "%s votes in term %" PRIu64 ", and its promise of term %" PRIu64
	           " runs for %" PRId64 " us more",
	           voter->name, term, p->term, left_us);
}

/* Check that a restarted process neither requests nor grants a vote or pre-vote until the longest
 * promise that its predecessor could have made has expired. */
static void check_mute(struct node *from, bool asks)
{
	struct world *w = from->world;
	const struct identity *id = &from->disk.image.identity;
	const struct raft_view *view = core_view(from->core);
	int64_t own_us = clock_read(from, process_now(from)) - from->start_own_us;

	/* A process that started with an empty disk has no earlier promises. */
	if (!from->forgot || view->n_voters == 1)
		return;
	if (own_us < (int64_t)id->promise_max_ms * 1000)
		world_fail(w, CHECK_PROMISE, "%s %s a vote %" PRId64 " ms after it started",
		           from->name, asks ? "asks for" : "gives", own_us / 1000);
}

static void note_hand_over(struct node *from, uint64_t term, struct cursor *c)
{
	struct watched *watch = &from->world->checks->watches[from->at];
	uint64_t candidate;

	if (cursor_u64(c, &candidate) != ST_OK)
		return;
	if (term < SIM_TERMS_MAX)
		from->world->checks->handed[term] = candidate;
	watch->released_term = term;
}

static bool is_pre_vote(const uint8_t *bytes, size_t len, bool asks)
{
	size_t at = asks ? REQUEST_FLAGS_AT : RESULT_FLAGS_AT;

	return len > at && (bytes[at] & FLAG_PRE_VOTE) != 0;
}

/* Check that a vote, including a candidate's vote for itself, is persisted before it is sent. Does
 * not apply to pre-votes. */
static void check_stored(struct node *from, uint64_t candidate, uint64_t term)
{
	const struct disk_image *m = &from->disk.image;

	if (m->term < term || (m->term == term && m->vote != candidate))
		world_fail(from->world, CHECK_VOTE,
		           "%s tells of a vote in term %" PRIu64 " that its disk does not hold",
		           from->name, term);
}

void vote_sent(struct node *from, const struct node *to, const uint8_t *bytes, size_t len)
{
	struct cursor c = cursor_of(bytes, len);
	const uint8_t *head;
	uint64_t term;
	bool asks;

	if (cursor_bytes(&c, 2, &head) != ST_OK || cursor_u64(&c, &term) != ST_OK)
		return;
	asks = head[1] == KIND_REQUEST_VOTE;
	if (head[1] == KIND_HAND_OVER) {
		note_hand_over(from, term, &c);
	} else if (asks ||
	           (head[1] == KIND_VOTE_RESULT && len > 10 && (bytes[10] & FLAG_GRANTED))) {
		check_mute(from, asks);
		check_promise(from, (asks ? from : to)->disk.image.identity.raft_id, term);
		if (!is_pre_vote(bytes, len, asks))
			check_stored(from, (asks ? from : to)->disk.image.identity.raft_id, term);
	}
}
