/* Outgoing Raft messages: assigns traffic classes and applies these rules.
 *
 * - No RequestVote is sent (and no vote was granted) while voting is suspended.
 * - A pre-vote rejection carries this node's term. libraft echoes the candidate's term, so a
 *   candidate with a better log but an older term would retry forever.
 * - TimeoutNow is sent only once its target has stored the whole log.
 * - The target of a leadership transfer is announced to all members before TimeoutNow.
 * - While a member fetches a snapshot, it is sent heartbeats instead of the same snapshot again or
 *   the entries that follow it.
 * - A snapshot is preceded by the first entry of each term in it.
 * - A reply to a leader with a stale term acknowledges no entries.
 * - An acknowledgment is not repeated within half a heartbeat interval.
 * - AppendEntries, including heartbeats, goes through send_window.c. */
#include <assert.h>

#include "replication/consensus/internal.h"

static const enum traffic_class traffic_classes[] = {
    [RAFT_APPEND_ENTRIES_RESULT] = TRAFFIC_URGENT, [RAFT_REQUEST_VOTE] = TRAFFIC_URGENT,
    [RAFT_REQUEST_VOTE_RESULT] = TRAFFIC_URGENT,   [RAFT_INSTALL_SNAPSHOT] = TRAFFIC_BULK,
    [RAFT_TIMEOUT_NOW] = TRAFFIC_URGENT,           [RAFT_APPEND_ENTRIES] = TRAFFIC_NORMAL,
};

/* Look up the recipient's node name in the Raft configuration, falling back to the address that its
 * request came from. */
static bool resolve_recipient(const struct consensus *c, const struct raft_message *m,
                              char name[NODE_NAME_MAX])
{
	const struct raft_server *server = configuration_find(&c->raft.configuration, m->server_id);
	const char *address = m->server_address;

	if (server != NULL)
		address = server->address;
	if (address == NULL)
		return false;
	member_address_name(address, name);
	return true;
}

void send_to_member(struct consensus *c, raft_id id, const char *name, enum traffic_class traffic)
{
	if (buf_status(&c->out) == ST_OK)
		c->ops.send(c->ops.arg, id, name, c->out.base, c->out.len, traffic);
	else
		consensus_anomaly(c, "a message to %s was dropped: %s", name,
		                  status_text(buf_status(&c->out)));
	if (c->out.cap > WIRE_BUFFER_RETAIN_MAX) {
		buf_close(&c->out);
		buf_init(&c->out, WIRE_MESSAGE_MAX);
	}
}

static void send_message(struct consensus *c, const struct raft_message *m, const char *name)
{
	buf_reset(&c->out);
	wire_encode(&c->out, m, 0, 0);
	send_to_member(c, m->server_id, name, traffic_classes[m->type]);
}

/* Return true if the entries follow a snapshot that the member has not yet acknowledged, so that it
 * would reject them. libraft probes with such entries after an election timeout without a reply,
 * and keeps doing so because check_append_result() hides the rejections. An empty message is an
 * equally good probe, and leaves the link to the snapshot. */
static bool follows_pending_snapshot(struct consensus *c, const struct peer *peer,
                                     const struct raft_append_entries *a)
{
	const raft_index snapshot = peer_recent_snapshot(c, peer);
	raft_index match;

	return raft_match_index(&c->raft, peer->id, &match) == 0 && match < snapshot &&
	       a->prev_log_index >= snapshot;
}

/* Send or queue an AppendEntries message. Returns true if the send window took over the request and
 * is responsible for invoking cb. */
static bool send_entries(struct consensus *c, struct raft_io_send *request, struct raft_message *m,
                         raft_io_send_cb cb)
{
	struct peer *peer = consensus_get_peer(c, m->server_id);

	if (peer == NULL || !resolve_recipient(c, m, peer->window.name))
		return false;
	if (m->append_entries.n_entries > 0 &&
	    !follows_pending_snapshot(c, peer, &m->append_entries))
		return send_window_enqueue(c, peer, request, m, cb);
	send_window_heartbeat(c, peer, m);
	return false;
}

/* libraft restarts a transfer whenever one reply is late, and counts InstallSnapshot as that
 * interval's heartbeat. If the repeated snapshot were only dropped, the member would have nothing
 * to reply to, and would not hear from the leader for an election timeout. */
static void send_heartbeat_for_snapshot(struct consensus *c, const struct raft_message *m)
{
	const struct raft_install_snapshot *s = &m->install_snapshot;
	struct raft_message heartbeat = {.type = RAFT_APPEND_ENTRIES,
	                                 .server_id = m->server_id,
	                                 .append_entries = {.term = s->term,
	                                                    .prev_log_index = s->last_index,
	                                                    .prev_log_term = s->last_term,
	                                                    .leader_commit = c->raft.commit_index}};

	(void)send_entries(c, NULL, &heartbeat, NULL);
}

/* A snapshot has only the term of its last entry, so a member cannot tell whether it contains the
 * entries that the member has committed. Send the start of each term first, as an ordinary empty
 * AppendEntries in the snapshot's traffic class, which the member checks like any other. */
static void send_term_history(struct consensus *c, const struct raft_message *m, const char *name)
{
	raft_index match;

	if (c->raft.current_term != m->install_snapshot.term ||
	    raft_match_index(&c->raft, m->server_id, &match) != 0)
		return;
	for (size_t i = 0; i < TERM_HISTORY_MAX && c->terms.starts[i].index > match; i++) {
		const struct term_start *start = &c->terms.starts[i];
		const struct raft_message probe = {
		    .type = RAFT_APPEND_ENTRIES,
		    .append_entries = {.term = c->raft.current_term,
		                       .prev_log_index = start->index,
		                       .prev_log_term = start->term}};

		if (start->index >= m->install_snapshot.last_index)
			continue;
		buf_reset(&c->out);
		wire_encode(&c->out, &probe, 0, 0);
		send_to_member(c, m->server_id, name, TRAFFIC_BULK);
	}
}

static void send_snapshot(struct consensus *c, struct raft_message *m, const char *name)
{
	struct raft_install_snapshot *s = &m->install_snapshot;
	struct peer *peer = consensus_get_peer(c, m->server_id);

	if (s->last_index == peer_recent_snapshot(c, peer)) {
		send_heartbeat_for_snapshot(c, m);
		return;
	}
	if (peer != NULL) {
		peer->snapshot_index = s->last_index;
		peer->snapshot_ms = consensus_now_ms(c);
	}
	send_term_history(c, m, name);
	send_message(c, m, name);
}

/* libraft sends TimeoutNow at the target's first acknowledgment, even if later entries are still
 * outstanding. The target would ignore it, and the transfer would time out. In that case, make
 * libraft try again at the next acknowledgment (Raft thesis, 3.10) and return true. The log cannot
 * grow during a transfer. */
static bool postpone_timeout_now(struct consensus *c, const struct raft_message *m)
{
	raft_index match;

	if (c->raft.state != RAFT_LEADER || raft_match_index(&c->raft, m->server_id, &match) != 0 ||
	    match >= m->timeout_now.last_log_index)
		return false;
	c->raft.leader_state.transferring = false;
	return true;
}

static void broadcast_transfer(struct consensus *c, raft_id candidate)
{
	unsigned i;

	c->transfer_grant.term = c->raft.current_term;
	c->transfer_grant.candidate = candidate;
	for (i = 0; i < c->raft.configuration.n; i++) {
		const struct raft_server *server = &c->raft.configuration.servers[i];
		char name[NODE_NAME_MAX];

		if (server->id == c->raft.id)
			continue;
		member_address_name(server->address, name);
		buf_reset(&c->out);
		wire_encode_leader_transfer(&c->out, &c->transfer_grant);
		send_to_member(c, server->id, name, TRAFFIC_URGENT);
	}
}

/* When libraft replies to a leader with a stale term, it sends the current term but leaves
 * last_log_index uninitialized. If that leader then won the current term, it would count entries as
 * replicated that never were. Report only the term. */
static void sanitize_stale_term_reply(struct raft_append_entries_result *m)
{
	m->rejected = 0;
	m->last_log_index = 0;
}

/* Return whether the leader has just been sent the same acknowledgment, and otherwise remember it.
 * libraft also replies to each announcement of the commit index, which would wake the leader for
 * nothing. If the first reply was lost, the reply to the next heartbeat replaces it. */
static bool repeats_acknowledgment(struct consensus *c, const struct raft_message *m)
{
	const struct raft_append_entries_result *result = &m->append_entries_result;
	struct sent_acknowledgment *last = &c->acknowledgment;
	const int64_t now_ms = consensus_now_ms(c);
	const bool is_recent = now_ms - last->sent_ms < (int64_t)c->raft.heartbeat_timeout / 2;
	const bool is_same = last->leader == m->server_id && last->term == result->term &&
	                     last->index == result->last_log_index;

	if (result->rejected != 0) {
		*last = (struct sent_acknowledgment){};
		return false;
	}
	if (is_recent && is_same)
		return true;
	*last = (struct sent_acknowledgment){.leader = m->server_id,
	                                     .term = result->term,
	                                     .index = result->last_log_index,
	                                     .sent_ms = now_ms};
	return false;
}

static void filter_and_send(struct consensus *c, struct raft_message *m)
{
	char name[NODE_NAME_MAX];

	if (!resolve_recipient(c, m, name))
		return;
	switch (m->type) {
	case RAFT_APPEND_ENTRIES:
		assert(0); /* handled by send_entries() */
		return;
	case RAFT_INSTALL_SNAPSHOT:
		send_snapshot(c, m, name);
		return;
	case RAFT_REQUEST_VOTE:
		if (c->ops.voting_suppressed(c->ops.arg) ||
		    election_is_delayed(c, &m->request_vote))
			return;
		break;
	case RAFT_REQUEST_VOTE_RESULT:
		if (m->request_vote_result.pre_vote && !m->request_vote_result.vote_granted &&
		    m->request_vote_result.term < c->raft.current_term)
			m->request_vote_result.term = c->raft.current_term;
		if (m->request_vote_result.pre_vote && m->request_vote_result.vote_granted)
			election_on_pre_vote_granted(c, m->server_id);
		break;
	case RAFT_TIMEOUT_NOW:
		if (postpone_timeout_now(c, m))
			return;
		broadcast_transfer(c, m->server_id);
		break;
	case RAFT_APPEND_ENTRIES_RESULT:
		if (c->stale_message)
			sanitize_stale_term_reply(&m->append_entries_result);
		else if (repeats_acknowledgment(c, m))
			return;
		break;
	}
	send_message(c, m, name);
}

int io_shim_send(struct raft_io *io, struct raft_io_send *request,
                 const struct raft_message *message, raft_io_send_cb cb)
{
	struct consensus *c = CONTAINER_OF(io, struct consensus, io);
	struct raft_message copy = *message;

	if (!c->started || c->failed || c->closing) {
		cb(request, 0);
		return 0;
	}
	if (copy.type != RAFT_APPEND_ENTRIES)
		filter_and_send(c, &copy);
	else if (send_entries(c, request, &copy, cb))
		return 0;
	/* The message was copied, so libraft can release its buffers. */
	cb(request, 0);
	return 0;
}
