/* Incoming Raft messages: decodes and validates them, works around cases that libraft mishandles,
 * and delivers them to libraft. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "replication/consensus/internal.h"

static void deliver(struct consensus *c, struct raft_message *m)
{
	c->recv_cb(&c->io, m);
}

/* Deliver a leader's message, noting whether its term is stale. See sanitize_stale_term_reply() in
 * outbox.c. */
static void deliver_from_leader(struct consensus *c, struct raft_message *m, raft_term term)
{
	c->stale_message = term < c->raft.current_term;
	deliver(c, m);
	c->stale_message = false;
}

/* If a message ends before the local commit index, libraft would move the commit index backward and
 * abort. Clamp leader_commit to prevent that. */
static void clamp_leader_commit(const struct consensus *c, struct raft_append_entries *m)
{
	if (m->leader_commit > c->raft.commit_index &&
	    m->prev_log_index + m->n_entries < c->raft.commit_index)
		m->leader_commit = c->raft.commit_index;
}

/* Count the entries to deliver to libraft in the next message. A configuration change must start a
 * message, because libraft records it under the index of the first entry. */
static unsigned next_batch_length(struct wire_entry_iter iter)
{
	struct wire_entry e;
	unsigned n = 0;

	while (wire_iter_next(&iter, &e) && (n == 0 || e.type != RAFT_CHANGE))
		n++;
	return n;
}

static bool starts_with_config_change(struct wire_entry_iter iter)
{
	struct wire_entry e;

	return wire_iter_next(&iter, &e) && e.type == RAFT_CHANGE;
}

/* libraft tracks only one uncommitted configuration change. A second one overwrites it, and if the
 * second is truncated, both are lost and quorums use an outdated configuration. However, a leader
 * proposes a change only after the previous one commits. If the logs match up to the new change,
 * the previous one is committed, so tell libraft that first. */
static void commit_previous_config_change(struct consensus *c, const struct raft_message *next)
{
	raft_index change = c->raft.configuration_uncommitted_index;
	struct raft_message m = *next;
	struct raft_append_entries *a = &m.append_entries;

	if (change == 0 || change > a->prev_log_index)
		return;
	a->entries = NULL;
	a->n_entries = 0;
	if (a->leader_commit < change)
		a->leader_commit = change;
	clamp_leader_commit(c, a);
	deliver(c, &m);
}

static enum status deliver_entries(struct consensus *c, const struct wire_raft_message *w)
{
	struct raft_message m = w->message;
	struct raft_append_entries *a = &m.append_entries;
	raft_index index = a->prev_log_index;
	raft_term term = a->prev_log_term;
	struct wire_entry_iter iter = wire_iter_begin(w);
	unsigned n = next_batch_length(iter);

	do {
		a->prev_log_index = index;
		a->prev_log_term = term;
		a->leader_commit = w->message.append_entries.leader_commit;
		if (starts_with_config_change(iter))
			commit_previous_config_change(c, &m);
		a->n_entries = n;
		a->entries = NULL;
		if (n > 0) {
			enum status st = wire_copy_entries(&iter, n, &a->entries);

			if (st != ST_OK)
				return st;
			term = a->entries[n - 1].term;
			index += n;
		}
		clamp_leader_commit(c, a);
		deliver_from_leader(c, &m, a->term);
		n = next_batch_length(iter);
	} while (n > 0 && !c->failed);
	return ST_OK;
}

static enum status deliver_snapshot(struct consensus *c, const struct wire_raft_message *w)
{
	struct raft_message m = w->message;
	enum status st = wire_copy_snapshot(w, &m.install_snapshot);

	if (st == ST_OK)
		deliver_from_leader(c, &m, m.install_snapshot.term);
	return st;
}

/* A candidate that requests our vote considers this node a voter, even if the local log does not
 * yet: committing the promotion may depend on this vote (Raft thesis, 4.2.2). libraft would refuse
 * based on its own configuration, which could leave the cluster leaderless forever. Act as a voter
 * for this request. */
static void deliver_vote_request(struct consensus *c, struct raft_message *m)
{
	struct raft_configuration *conf = &c->raft.configuration;
	int role;
	unsigned i;

	for (i = 0; i < conf->n && conf->servers[i].id != c->raft.id; i++)
		;
	if (i == conf->n) {
		deliver(c, m);
		return;
	}
	role = conf->servers[i].role;
	if (role != RAFT_VOTER)
		c->learner_asked_ms = consensus_now_ms(c);
	conf->servers[i].role = RAFT_VOTER;
	deliver(c, m);
	/* Nothing in a vote request changes the configuration. */
	assert(i < conf->n && conf->servers[i].id == c->raft.id);
	conf->servers[i].role = role;
}

static void deliver_vote(struct consensus *c, struct raft_message *m)
{
	const struct raft_request_vote_result *vote = &m->request_vote_result;

	if (!vote->pre_vote || !vote->vote_granted || !election_should_yield(c))
		deliver(c, m);
}

static enum status dispatch_message(struct consensus *c, struct wire_raft_message *w)
{
	switch (w->kind) {
	case RAFT_APPEND_ENTRIES:
		return deliver_entries(c, w);
	case RAFT_INSTALL_SNAPSHOT:
		return deliver_snapshot(c, w);
	case WIRE_LEADER_TRANSFER:
		c->transfer_grant = w->transfer;
		return ST_OK;
	case RAFT_APPEND_ENTRIES_RESULT:
		if (w->message.append_entries_result.rejected > 0)
			send_window_on_reject(c, w->message.server_id,
			                      w->message.append_entries_result.rejected);
		else
			snapshotter_on_acknowledgment(
			    c, w->message.server_id,
			    w->message.append_entries_result.last_log_index);
		deliver(c, &w->message);
		return ST_OK;
	case RAFT_REQUEST_VOTE:
		deliver_vote_request(c, &w->message);
		return ST_OK;
	case RAFT_REQUEST_VOTE_RESULT:
		deliver_vote(c, &w->message);
		return ST_OK;
	default:
		deliver(c, &w->message);
		return ST_OK;
	}
}

/* Record the term in which the leader is known. Only a message from the leader in the current term
 * establishes that. */
static void record_leader_term(struct consensus *c, raft_id from, const struct wire_raft_message *w)
{
	const struct raft *r = &c->raft;
	raft_term term;

	if (w->kind == RAFT_APPEND_ENTRIES)
		term = w->message.append_entries.term;
	else if (w->kind == RAFT_INSTALL_SNAPSHOT)
		term = w->message.install_snapshot.term;
	else
		return;
	if (r->state == RAFT_FOLLOWER && r->current_term == term &&
	    r->follower_state.current_leader.id == from)
		c->leader_term = term;
}

static enum status receive_raft(struct consensus *c, raft_id from, const char *from_name,
                                struct wire_raft_message *w)
{
	enum status st;

	member_address_format(from_name, from, c->from_address);
	w->message.server_id = from;
	w->message.server_address = c->from_address;
	st = dispatch_message(c, w);
	record_leader_term(c, from, w);
	return st;
}

/* The vote request of a transfer target and the leader's announcement travel on different links, so
 * the request can arrive first. It is then rejected, and libraft does not send it again. Keep a
 * copy for replay_early_vote_request(), before validation clears its disrupt_leader flag. */
static void save_early_vote_request(struct consensus *c, raft_id from, const char *from_name,
                                    const struct raft_request_vote *request)
{
	if (!request->disrupt_leader || request->pre_vote || request->candidate_id != from ||
	    request->term != c->raft.current_term + 1)
		return;
	c->early_vote.request = *request;
	(void)snprintf(c->early_vote.from_name, sizeof c->early_vote.from_name, "%s", from_name);
}

/* Receive the saved vote request again if it belongs to the transfer that was just announced. It is
 * validated like any other, so the effect is that of a duplicate from the network. The candidate
 * ignored the earlier rejection, which carried an older term. */
static void replay_early_vote_request(struct consensus *c)
{
	const struct raft_request_vote *request = &c->early_vote.request;
	const raft_id from = request->candidate_id;
	struct wire_raft_message w = {
	    .kind = RAFT_REQUEST_VOTE,
	    .message = {.type = RAFT_REQUEST_VOTE, .request_vote = *request}};

	if (from != c->transfer_grant.candidate || request->term != c->transfer_grant.term + 1)
		return;
	if (validate_message(c, from, &w) == ST_OK)
		(void)receive_raft(c, from, c->early_vote.from_name, &w);
}

void deliver_install_snapshot(struct consensus *c, raft_id from, const char *from_name,
                              const uint8_t *bytes, size_t len)
{
	struct wire_raft_message w;

	if (wire_decode(bytes, len, &w) == ST_OK && validate_message(c, from, &w) == ST_OK)
		(void)receive_raft(c, from, from_name, &w);
}

/* Defer an InstallSnapshot message until its chunks are fetched. Returns ST_NOT_FOUND if the
 * message should be delivered to libraft immediately. */
static enum status defer_snapshot_install(struct consensus *c, raft_id from, const char *from_name,
                                          const struct wire_raft_message *w, struct cursor message)
{
	if (w->kind != RAFT_INSTALL_SNAPSHOT)
		return ST_NOT_FOUND;
	return fetch_begin(c, from, from_name, message.at, message.left, w);
}

static enum status receive_chunk(struct consensus *c, raft_id from, const char *from_name,
                                 const uint8_t *bytes, size_t len)
{
	struct chunk_block block;
	struct chunk_request request;
	struct chunk_name bad;
	enum status st;

	if (bytes[1] == WIRE_CHUNK_REQUEST) {
		st = wire_decode_chunk_request(bytes, len, &request);
		return st == ST_OK ? blocks_on_request(c, from, from_name, &request) : st;
	}
	if (bytes[1] == WIRE_CHUNK_CORRUPT) {
		st = wire_decode_chunk_corrupt(bytes, len, &bad);
		return st == ST_OK ? blocks_on_corruption_report(c, &bad) : st;
	}
	st = wire_decode_chunk_block(bytes, len, &block);
	return st == ST_OK ? fetch_on_block(c, from, &block) : st;
}

enum status consensus_receive(struct consensus *c, uint64_t from_id, const char *from_name,
                              const uint8_t *bytes, size_t len)
{
	struct wire_raft_message w;
	enum status st;

	assert(c->depth == 0);
	if (!c->started || c->closing || c->failed)
		return ST_CLOSED;
	if (strlen(from_name) >= NODE_NAME_MAX || from_id == 0 || from_id == c->raft.id)
		return ST_INVALID;
	if (wire_is_chunk_message(bytes, len))
		return receive_chunk(c, from_id, from_name, bytes, len);
	st = wire_decode(bytes, len, &w);
	if (st != ST_OK)
		return st;
	if (w.kind == RAFT_REQUEST_VOTE)
		save_early_vote_request(c, from_id, from_name, &w.message.request_vote);
	libraft_enter(c);
	st = validate_message(c, from_id, &w);
	if (st == ST_OK)
		st = defer_snapshot_install(c, from_id, from_name, &w, cursor_of(bytes, len));
	if (st == ST_NOT_FOUND)
		st = receive_raft(c, from_id, from_name, &w);
	if (st == ST_OK && w.kind == WIRE_LEADER_TRANSFER)
		replay_early_vote_request(c);
	libraft_leave(c);
	send_window_flush_all(c);
	return st;
}
