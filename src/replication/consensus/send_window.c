/* Per-follower flow control for AppendEntries.
 *
 * libraft counts entries rather than bytes and is unaware of link capacity. Until the first reply
 * it resends the same entries at every heartbeat, and it sends no empty heartbeats while entries
 * are pending. On a slow link this duplicates megabytes of data, during which the follower receives
 * no heartbeat. Therefore:
 *
 * - Entries are queued here, without copying, while the link is backlogged.
 * - Entries already in flight are not resent.
 * - The number of unacknowledged entries is limited according to the size of recent entries.
 * - An empty AppendEntries, which overtakes queued entries, is sent every heartbeat interval.
 * - The window is reset on a rejection, a reconnect, a new term, or an election timeout without
 *   progress. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "replication/consensus/internal.h"

/* A queued request from libraft to send an AppendEntries message. */
struct pending_send {
	struct queue link;            /* in the send window's queue */
	struct raft_io_send *request; /* owned by libraft; entries stay valid until cb */
	raft_io_send_cb cb;
	struct raft_message message; /* shallow copy; libraft owns the entries */
	unsigned next;               /* position of the first unsent entry */
};

void send_window_init(struct send_window *window)
{
	memset(window, 0, sizeof *window);
	queue_init(&window->pending);
}

static void complete_send(struct pending_send *pending, int status)
{
	queue_remove(&pending->link);
	pending->cb(pending->request, status);
	free(pending);
}

void send_window_reset(struct send_window *window, int status)
{
	struct queue *front;

	while (window->pending.next != NULL && (front = queue_front(&window->pending)) != NULL)
		complete_send(CONTAINER_OF(front, struct pending_send, link), status);
	window->first = 0;
	window->last = 0;
}

void send_window_cancel_all(struct consensus *c)
{
	unsigned i;

	for (i = 0; i < MEMBERS_MAX; i++)
		send_window_reset(&c->peers[i].window, RAFT_CANCELED);
}

static void drop_oldest_entry(struct recent_entries *r)
{
	r->bytes -= r->sizes[r->oldest];
	r->oldest = (r->oldest + 1) % INFLIGHT_ENTRIES_MAX;
	r->free_slots++;
}

static_assert(WIRE_ENTRY_MAX <= INFLIGHT_BYTES_MAX, "every entry must fit in an empty window");

void send_window_on_append(struct consensus *c, const struct raft_entry entries[], unsigned n)
{
	struct recent_entries *r = &c->recent_entries;

	for (unsigned i = 0; i < n; i++) {
		const size_t size = entries[i].buf.len;

		assert(size <= INFLIGHT_BYTES_MAX);
		while (r->free_slots == 0 || r->bytes + size > INFLIGHT_BYTES_MAX)
			drop_oldest_entry(r);
		r->sizes[(r->oldest + INFLIGHT_ENTRIES_MAX - r->free_slots) %
		         INFLIGHT_ENTRIES_MAX] = (uint32_t)size;
		r->free_slots--;
		r->bytes += size;
	}
	raft_set_max_inflight_entries(&c->raft, INFLIGHT_ENTRIES_MAX - r->free_slots);
}

static raft_index peer_match_index(const struct consensus *c, raft_id id)
{
	raft_index match;

	return raft_match_index(&c->raft, id, &match) == 0 ? match : 0;
}

static bool link_is_backlogged(const struct consensus *c, const struct send_window *window)
{
	return c->ops.backlog_bytes != NULL &&
	       c->ops.backlog_bytes(c->ops.arg, window->name) > SEND_WINDOW_BACKLOG_MAX;
}

/* Return true if the window holds entries that the peer has not acknowledged. */
static bool has_unacked_entries(const struct consensus *c, const struct peer *peer)
{
	return peer->window.last > peer_match_index(c, peer->id);
}

/* Update the peer's progress. Reset its window if leadership changed or replication stalled for an
 * election timeout. */
static void check_progress(struct consensus *c, struct peer *peer)
{
	struct send_window *window = &peer->window;
	const int64_t now_ms = consensus_now_ms(c);
	const raft_index match = peer_match_index(c, peer->id);

	if (window->last == 0)
		return;
	if (c->raft.state != RAFT_LEADER || c->raft.current_term != window->term) {
		send_window_reset(window, RAFT_CANCELED);
		return;
	}
	if (match > window->match || match >= window->last || link_is_backlogged(c, window))
		window->progress_ms = now_ms;
	window->match = match;
	if (now_ms - window->progress_ms >= (int64_t)c->raft.election_timeout)
		send_window_reset(window, 0);
}

/* A follower advances its commit index only up to the last entry that the message covers
 * (Raft thesis, figure 3.1). */
static void record_commit_sent(struct send_window *window, raft_index leader_commit,
                               raft_index last_covered)
{
	const raft_index commit = leader_commit < last_covered ? leader_commit : last_covered;

	if (commit > window->commit_sent)
		window->commit_sent = commit;
}

static void send_next_batch(struct consensus *c, struct peer *peer, struct pending_send *pending)
{
	const struct raft_append_entries *a = &pending->message.append_entries;
	size_t size = 0;
	unsigned n = 0;

	while (pending->next + n < a->n_entries && n < WIRE_ENTRIES_MAX &&
	       (n == 0 || size + a->entries[pending->next + n].buf.len <= WIRE_BATCH_MAX)) {
		size += a->entries[pending->next + n].buf.len;
		n++;
	}
	assert(n > 0);
	buf_reset(&c->out);
	wire_encode(&c->out, &pending->message, pending->next, n);
	send_to_member(c, peer->id, peer->window.name, TRAFFIC_NORMAL);
	pending->next += n;
	record_commit_sent(&peer->window, a->leader_commit, a->prev_log_index + pending->next);
	peer->window.progress_ms = consensus_now_ms(c);
}

static void flush_window(struct consensus *c, struct peer *peer)
{
	struct send_window *window = &peer->window;
	struct queue *front;

	while ((front = queue_front(&window->pending)) != NULL && !link_is_backlogged(c, window)) {
		struct pending_send *pending = CONTAINER_OF(front, struct pending_send, link);

		send_next_batch(c, peer, pending);
		if (pending->next == pending->message.append_entries.n_entries)
			complete_send(pending, 0);
	}
}

void send_window_flush_all(struct consensus *c)
{
	unsigned i;

	c->window_poll_ms = consensus_now_ms(c);
	for (i = 0; i < MEMBERS_MAX; i++) {
		struct peer *peer = &c->peers[i];

		if (peer->id == 0 || queue_empty(&peer->window.pending))
			continue;
		check_progress(c, peer);
		flush_window(c, peer);
	}
}

/* Return when to announce the commit index, or INT64_MAX if every follower has been sent the commit
 * index for the entries it stores. */
static int64_t announcement_due_ms(const struct consensus *c)
{
	const struct commit_announcement *a = &c->announcement;

	if (c->raft.state != RAFT_LEADER || a->released >= a->commit)
		return INT64_MAX;
	for (unsigned i = 0; i < MEMBERS_MAX; i++) {
		const struct peer *peer = &c->peers[i];

		if (peer->window.name[0] != '\0' && peer->window.commit_sent < a->commit &&
		    peer->window.commit_sent < peer_match_index(c, peer->id))
			return a->due_ms;
	}
	return INT64_MAX;
}

int64_t send_window_deadline_ms(const struct consensus *c)
{
	const int64_t poll_ms = c->window_poll_ms + SEND_WINDOW_POLL_MS;
	const int64_t due_ms = announcement_due_ms(c);
	unsigned i;

	for (i = 0; i < MEMBERS_MAX; i++) {
		if (c->peers[i].id != 0 && !queue_empty(&c->peers[i].window.pending))
			return poll_ms < due_ms ? poll_ms : due_ms;
	}
	return due_ms;
}

/* Point a heartbeat's prev_log_index at the last acknowledged entry. Heartbeats overtake entries in
 * flight and would otherwise be rejected, causing a retransmission. */
static void rebase_heartbeat(const struct consensus *c, const struct peer *peer,
                             struct raft_append_entries *a)
{
	const raft_index match = peer_match_index(c, peer->id);
	raft_term term;

	if (!has_unacked_entries(c, peer) || match == 0 || match >= a->prev_log_index)
		return;
	term = trail_term(&c->raft.trail, match);
	if (term == 0)
		return;
	a->prev_log_index = match;
	a->prev_log_term = term;
}

void send_window_heartbeat(struct consensus *c, struct peer *peer, const struct raft_message *m)
{
	struct raft_message empty = *m;

	check_progress(c, peer);
	empty.append_entries.n_entries = 0;
	empty.append_entries.entries = NULL;
	rebase_heartbeat(c, peer, &empty.append_entries);
	peer->window.heartbeat_ms = consensus_now_ms(c);
	buf_reset(&c->out);
	wire_encode(&c->out, &empty, 0, 0);
	send_to_member(c, peer->id, peer->window.name, TRAFFIC_URGENT);
}

/* The message refers to the last acknowledged entry, so the follower accepts it even if it
 * overtakes entries in flight. If it is lost, the next heartbeat carries the same index. */
static void send_commit_index(struct consensus *c, struct peer *peer)
{
	const raft_index match = peer_match_index(c, peer->id);
	const struct raft_message m = {
	    .type = RAFT_APPEND_ENTRIES,
	    .server_id = peer->id,
	    .append_entries = {.term = c->raft.current_term,
	                       .prev_log_index = match,
	                       .prev_log_term = trail_term(&c->raft.trail, match),
	                       .leader_commit = c->raft.commit_index}};

	if (match <= peer->window.commit_sent || m.append_entries.prev_log_term == 0)
		return;
	record_commit_sent(&peer->window, c->raft.commit_index, match);
	send_window_heartbeat(c, peer, &m);
}

void consensus_expedite_commit(struct consensus *c, const char *name)
{
	for (unsigned i = 0; i < MEMBERS_MAX; i++) {
		if (strcmp(c->peers[i].window.name, name) == 0)
			c->peers[i].window.commit_wanted = c->raft.commit_index;
	}
}

void consensus_announce_commit(struct consensus *c)
{
	struct commit_announcement *a = &c->announcement;
	raft_index commit = c->raft.commit_index;

	assert(c->depth == 0);
	if (!c->started || c->closing || c->failed || c->raft.state != RAFT_LEADER)
		return;
	if (a->quiet_first != 0 && commit >= a->quiet_first && commit <= a->quiet_last)
		commit = a->quiet_first - 1;
	if (a->commit != commit) {
		a->commit = commit;
		a->due_ms = consensus_now_ms(c) + COMMIT_LINGER_MS;
	} else if (a->released < a->commit && consensus_now_ms(c) >= a->due_ms) {
		a->released = a->commit;
	}
	for (unsigned i = 0; i < MEMBERS_MAX; i++) {
		struct peer *peer = &c->peers[i];
		const raft_index due = MAX(a->released, peer->window.commit_wanted);

		if (peer->window.name[0] != '\0' && peer->window.commit_sent < due)
			send_commit_index(c, peer);
	}
}

/* Return how many of the n entries starting at index are already in the window. If they neither
 * overlap nor extend it, restart the window at index. */
static unsigned count_overlap_or_reset(const struct consensus *c, struct send_window *window,
                                       raft_index index, unsigned n)
{
	if (window->last == 0 || index < window->first || index > window->last + 1) {
		send_window_reset(window, 0);
		window->first = index;
		window->term = c->raft.current_term;
		return 0;
	}
	return window->last - index + 1 < n ? (unsigned)(window->last - index + 1) : n;
}

bool send_window_enqueue(struct consensus *c, struct peer *peer, struct raft_io_send *request,
                         const struct raft_message *m, raft_io_send_cb cb)
{
	const struct raft_append_entries *a = &m->append_entries;
	const raft_index first = a->prev_log_index + 1;
	struct send_window *window = &peer->window;
	struct pending_send *pending = NULL;
	unsigned duplicates;

	check_progress(c, peer);
	duplicates = count_overlap_or_reset(c, window, first, a->n_entries);
	if (duplicates < a->n_entries)
		pending = calloc(1, sizeof *pending);
	if (pending != NULL) {
		*pending = (struct pending_send){
		    .request = request, .cb = cb, .message = *m, .next = duplicates};
		queue_push(&window->pending, &pending->link);
		window->last = a->prev_log_index + a->n_entries;
		window->match = peer_match_index(c, peer->id);
		window->progress_ms = consensus_now_ms(c);
		flush_window(c, peer);
	}
	/* flush_window() may already have invoked the callback. */
	if (consensus_now_ms(c) - window->heartbeat_ms >= (int64_t)c->raft.heartbeat_timeout)
		send_window_heartbeat(c, peer, m);
	return pending != NULL;
}

void send_window_on_reject(struct consensus *c, raft_id id, raft_index rejected)
{
	struct peer *peer = consensus_get_peer(c, id);
	const int64_t now_ms = consensus_now_ms(c);

	/* The follower rejects every message after a gap. One reset covers all of those
	 * rejections. */
	if (peer == NULL || peer->window.last == 0 ||
	    (rejected + 1 != peer->window.first &&
	     now_ms - peer->window.rejected_ms < (int64_t)c->raft.election_timeout / 2))
		return;
	peer->window.rejected_ms = now_ms;
	send_window_reset(&peer->window, 0);
}
