/* Per-follower flow control for AppendEntries.
 *
 * libraft counts entries rather than bytes and is unaware of link capacity. Until the first reply
 * it resends the same entries at every heartbeat, and it sends no empty heartbeats while entries
 * are pending. On a slow link this duplicates megabytes of data, during which the follower receives
 * no heartbeat. Therefore:
 *
 * - Entries are queued here, without copying, while the link is backlogged.
 * - Entries already in flight are not resent.
 * - An empty AppendEntries, which overtakes queued entries, is sent every heartbeat interval.
 * - The window is reset on a rejection, a reconnect, a new term, or an election timeout without
 *   progress. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/internal.h"

/* A queued request from libraft to send an AppendEntries message. */
struct run {
	struct queue link;          /* in the send window's queue */
	struct raft_io_send *order; /* owned by libraft; entries stay valid until cb */
	raft_io_send_cb cb;
	struct raft_message message; /* shallow copy; libraft owns the entries */
	unsigned next;               /* position of the first unsent entry */
};

void runs_init(struct way *way)
{
	memset(way, 0, sizeof *way);
	queue_init(&way->runs);
}

static void run_end(struct run *run, int status)
{
	queue_remove(&run->link);
	run->cb(run->order, status);
	free(run);
}

void runs_forget(struct way *way, int status)
{
	struct queue *front;

	while (way->runs.next != NULL && (front = queue_front(&way->runs)) != NULL)
		run_end(CONTAINER_OF(front, struct run, link), status);
	way->first = 0;
	way->last = 0;
}

void runs_close(struct consensus *c)
{
	unsigned i;

	for (i = 0; i < MEMBERS_MAX; i++)
		runs_forget(&c->peers[i].way, RAFT_CANCELED);
}

static raft_index match_of(const struct consensus *c, raft_id id)
{
	raft_index match;

	return raft_match_index(&c->raft, id, &match) == 0 ? match : 0;
}

static bool is_full(const struct consensus *c, const struct way *way)
{
	return c->ops.backlog != NULL && c->ops.backlog(c->ops.arg, way->name) > RUNS_AHEAD_MAX;
}

/* Return true if the window holds entries that the peer has not acknowledged. */
static bool is_under_way(const struct consensus *c, const struct peer *peer)
{
	return peer->way.last > match_of(c, peer->id);
}

/* Update the peer's progress. Reset its window if leadership changed or replication stalled for an
 * election timeout. */
static void review(struct consensus *c, struct peer *peer)
{
	struct way *way = &peer->way;
	const int64_t now_ms = inside_now_ms(c);
	const raft_index match = match_of(c, peer->id);

	if (way->last == 0)
		return;
	if (c->raft.state != RAFT_LEADER || c->raft.current_term != way->term) {
		runs_forget(way, RAFT_CANCELED);
		return;
	}
	if (match > way->match || match >= way->last || is_full(c, way))
		way->moved_ms = now_ms;
	way->match = match;
	if (now_ms - way->moved_ms >= (int64_t)c->raft.election_timeout)
		runs_forget(way, 0);
}

/* A follower advances its commit index only up to the last entry that the message covers
 * (Raft thesis, figure 3.1). */
static void record_commit_sent(struct way *way, raft_index leader_commit, raft_index last_covered)
{
	const raft_index commit = leader_commit < last_covered ? leader_commit : last_covered;

	if (commit > way->commit_sent)
		way->commit_sent = commit;
}

static void send_some(struct consensus *c, struct peer *peer, struct run *run)
{
	const struct raft_append_entries *a = &run->message.append_entries;
	size_t size = 0;
	unsigned n = 0;

	while (run->next + n < a->n_entries && n < WIRE_ENTRIES_MAX &&
	       (n == 0 || size + a->entries[run->next + n].buf.len <= WIRE_BATCH_MAX)) {
		size += a->entries[run->next + n].buf.len;
		n++;
	}
	assert(n > 0);
	buf_reset(&c->out);
	wire_encode(&c->out, &run->message, run->next, n);
	send_to_member(c, peer->id, peer->way.name, TRAFFIC_NORMAL);
	run->next += n;
	record_commit_sent(&peer->way, a->leader_commit, a->prev_log_index + run->next);
	peer->way.moved_ms = inside_now_ms(c);
}

static void pump(struct consensus *c, struct peer *peer)
{
	struct way *way = &peer->way;
	struct queue *front;

	while ((front = queue_front(&way->runs)) != NULL && !is_full(c, way)) {
		struct run *run = CONTAINER_OF(front, struct run, link);

		send_some(c, peer, run);
		if (run->next == run->message.append_entries.n_entries)
			run_end(run, 0);
	}
}

void runs_pump(struct consensus *c)
{
	unsigned i;

	c->runs_ms = inside_now_ms(c);
	for (i = 0; i < MEMBERS_MAX; i++) {
		struct peer *peer = &c->peers[i];

		if (peer->id == 0 || queue_empty(&peer->way.runs))
			continue;
		review(c, peer);
		pump(c, peer);
	}
}

/* Return when to announce the commit index, or INT64_MAX if every follower has been sent the commit
 * index for the entries it stores. */
static int64_t announcement_due_ms(const struct consensus *c)
{
	const struct announcement *a = &c->announcement;

	if (c->raft.state != RAFT_LEADER || a->released >= a->commit)
		return INT64_MAX;
	for (unsigned i = 0; i < MEMBERS_MAX; i++) {
		const struct peer *peer = &c->peers[i];

		if (peer->way.name[0] != '\0' && peer->way.commit_sent < a->commit &&
		    peer->way.commit_sent < match_of(c, peer->id))
			return a->due_ms;
	}
	return INT64_MAX;
}

int64_t runs_due_ms(const struct consensus *c)
{
	const int64_t poll_ms = c->runs_ms + RUNS_POLL_MS;
	const int64_t due_ms = announcement_due_ms(c);
	unsigned i;

	for (i = 0; i < MEMBERS_MAX; i++) {
		if (c->peers[i].id != 0 && !queue_empty(&c->peers[i].way.runs))
			return poll_ms < due_ms ? poll_ms : due_ms;
	}
	return due_ms;
}

/* Point a heartbeat's prev_log_index at the last acknowledged entry. Heartbeats overtake entries in
 * flight and would otherwise be rejected, causing a retransmission. */
static void anchor(const struct consensus *c, const struct peer *peer,
                   struct raft_append_entries *a)
{
	const raft_index match = match_of(c, peer->id);
	raft_term term;

	if (!is_under_way(c, peer) || match == 0 || match >= a->prev_log_index)
		return;
	term = trail_term(&c->raft.trail, match);
	if (term == 0)
		return;
	a->prev_log_index = match;
	a->prev_log_term = term;
}

void runs_heartbeat(struct consensus *c, struct peer *peer, const struct raft_message *m)
{
	struct raft_message empty = *m;

	review(c, peer);
	empty.append_entries.n_entries = 0;
	empty.append_entries.entries = NULL;
	anchor(c, peer, &empty.append_entries);
	peer->way.heartbeat_ms = inside_now_ms(c);
	buf_reset(&c->out);
	wire_encode(&c->out, &empty, 0, 0);
	send_to_member(c, peer->id, peer->way.name, TRAFFIC_URGENT);
}

/* The message refers to the last acknowledged entry, so the follower accepts it even if it
 * overtakes entries in flight. If it is lost, the next heartbeat carries the same index. */
static void send_commit_index(struct consensus *c, struct peer *peer)
{
	const raft_index match = match_of(c, peer->id);
	const struct raft_message m = {
	    .type = RAFT_APPEND_ENTRIES,
	    .server_id = peer->id,
	    .append_entries = {.term = c->raft.current_term,
	                       .prev_log_index = match,
	                       .prev_log_term = trail_term(&c->raft.trail, match),
	                       .leader_commit = c->raft.commit_index}};

	if (match <= peer->way.commit_sent || m.append_entries.prev_log_term == 0)
		return;
	record_commit_sent(&peer->way, c->raft.commit_index, match);
	runs_heartbeat(c, peer, &m);
}

void consensus_expedite_commit(struct consensus *c)
{
	c->announcement.released = c->raft.commit_index;
}

void consensus_announce_commit(struct consensus *c)
{
	struct announcement *a = &c->announcement;

	assert(c->depth == 0);
	if (!c->started || c->closing || c->failed || c->raft.state != RAFT_LEADER)
		return;
	if (a->commit != c->raft.commit_index) {
		a->commit = c->raft.commit_index;
		a->due_ms = inside_now_ms(c) + COMMIT_LINGER_MS;
	} else if (a->released < a->commit && inside_now_ms(c) >= a->due_ms) {
		a->released = a->commit;
	}
	for (unsigned i = 0; i < MEMBERS_MAX; i++) {
		struct peer *peer = &c->peers[i];

		if (peer->way.name[0] != '\0' && peer->way.commit_sent < a->released)
			send_commit_index(c, peer);
	}
}

/* Return how many of the n entries starting at index are already in the window. If they neither
 * overlap nor extend it, restart the window at index. */
static unsigned overlap(const struct consensus *c, struct way *way, raft_index index, unsigned n)
{
	if (way->last == 0 || index < way->first || index > way->last + 1) {
		runs_forget(way, 0);
		way->first = index;
		way->term = c->raft.current_term;
		return 0;
	}
	return way->last - index + 1 < n ? (unsigned)(way->last - index + 1) : n;
}

bool runs_take(struct consensus *c, struct peer *peer, struct raft_io_send *order,
               const struct raft_message *m, raft_io_send_cb cb)
{
	const struct raft_append_entries *a = &m->append_entries;
	const raft_index first = a->prev_log_index + 1;
	struct way *way = &peer->way;
	struct run *run = NULL;
	unsigned known;

	review(c, peer);
	known = overlap(c, way, first, a->n_entries);
	if (known < a->n_entries)
		run = calloc(1, sizeof *run);
	if (run != NULL) {
		*run = (struct run){.order = order, .cb = cb, .message = *m, .next = known};
		queue_push(&way->runs, &run->link);
		way->last = a->prev_log_index + a->n_entries;
		way->match = match_of(c, peer->id);
		way->moved_ms = inside_now_ms(c);
		pump(c, peer);
	}
	/* flush_window() may already have invoked the callback. */
	if (inside_now_ms(c) - way->heartbeat_ms >= (int64_t)c->raft.heartbeat_timeout)
		runs_heartbeat(c, peer, m);
	return run != NULL;
}

void runs_refused(struct consensus *c, raft_id id, raft_index rejected)
{
	struct peer *peer = peer_of(c, id);
	const int64_t now_ms = inside_now_ms(c);

	/* The follower rejects every message after a gap. One reset covers all of those
	 * rejections. */
	if (peer == NULL || peer->way.last == 0 ||
	    (rejected + 1 != peer->way.first &&
	     now_ms - peer->way.refused_ms < (int64_t)c->raft.election_timeout / 2))
		return;
	peer->way.refused_ms = now_ms;
	runs_forget(&peer->way, 0);
}
