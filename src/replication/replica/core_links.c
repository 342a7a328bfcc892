/* Handles link state changes and dispatches incoming peer messages by channel.
 *
 * A message is a binary sent to the registered name `erlmcp`. Its first byte selects the channel.
 * Its last four bytes are the low half of the XXH3-64 of the preceding bytes, which catches
 * corruption that TCP's checksum misses. */
#include <assert.h>
#include <string.h>
#include <xxhash.h>

#include "lib/base/cursor.h"
#include "replication/replica/core_internal.h"

static struct cluster_event make_peer_event(struct core *c, enum cluster_event_type type,
                                            const char *peer)
{
	struct cluster_event ev;

	core_refresh_view(c);
	ev = core_cluster_event(c, type);
	ev.peer = peer;
	return ev;
}

static void dispatch_link_event(struct core *c, enum cluster_event_type type, const char *peer,
                                uint64_t epoch)
{
	struct cluster_event ev = make_peer_event(c, type, peer);

	ev.epoch = epoch;
	core_step(c, &ev);
}

void core_link_liveness_up(struct core *c, const char *peer, uint64_t epoch,
                           const struct link_endpoints *ends)
{
	struct cluster_event ev = make_peer_event(c, CLUSTER_LIVENESS_UP, peer);

	ev.epoch = epoch;
	ev.ends = *ends;
	core_step(c, &ev);
}

void core_link_dead(struct core *c, const char *peer, uint64_t epoch)
{
	dispatch_link_event(c, CLUSTER_PEER_EXITED, peer, epoch);
}

void core_link_rejected(struct core *c, const char *peer, enum node_refusal reason)
{
	struct cluster_event ev = make_peer_event(c, CLUSTER_REFUSED, peer);

	ev.refusal = reason;
	core_step(c, &ev);
}

void core_link_stalled(struct core *c, const char *peer)
{
	const struct cluster_event ev = make_peer_event(c, CLUSTER_PEER_STALLED, peer);

	core_step(c, &ev);
}

void core_link_up(struct core *c, const char *peer, uint64_t epoch)
{
	dispatch_link_event(c, CLUSTER_LINK_UP, peer, epoch);
	if (c->started && !c->closing)
		consensus_on_link_reset(c->consensus, peer);
}

void core_link_down(struct core *c, const char *peer, uint64_t epoch)
{
	struct deferred_link_down *deferred;

	if (!c->sending) {
		dispatch_link_event(c, CLUSTER_LINK_DOWN, peer, epoch);
		return;
	}
	/* A send detected the failure, possibly from within libraft, so the state machine cannot
	 * run now. One slot per member suffices, because a link is only reestablished in a later
	 * iteration. */
	assert(c->n_failed_links < MEMBERS_MAX && strlen(peer) < NODE_NAME_MAX);
	deferred = &c->failed_links[c->n_failed_links++];
	memcpy(deferred->peer, peer, strlen(peer) + 1);
	deferred->epoch = epoch;
	c->dirty = true;
}

void core_flush_link_failures(struct core *c)
{
	size_t i;

	assert(!c->sending);
	for (i = 0; i < c->n_failed_links; i++)
		dispatch_link_event(c, CLUSTER_LINK_DOWN, c->failed_links[i].peer,
		                    c->failed_links[i].epoch);
	c->n_failed_links = 0;
}

void core_flush_nonmember(struct core *c)
{
	char name[NODE_NAME_MAX];

	if (c->nonmember[0] == '\0')
		return;
	memcpy(name, c->nonmember, sizeof name);
	c->nonmember[0] = '\0';
	dispatch_link_event(c, CLUSTER_UNKNOWN_PEER, name, 0);
}

static void handle_cluster_message(struct core *c, const char *peer, uint64_t epoch,
                                   const uint8_t *bytes, size_t len)
{
	struct cluster_event ev;

	core_refresh_view(c);
	ev = core_cluster_event(c, CLUSTER_MESSAGE);
	ev.peer = peer;
	ev.epoch = epoch;
	ev.bytes = bytes;
	ev.len = len;
	core_step(c, &ev);
}

static void handle_raft_message(struct core *c, const char *peer, const uint8_t *bytes, size_t len)
{
	struct core_event ev = {.type = CORE_EV_TRACE, .level = 2, .peer = peer};
	const uint64_t id = cluster_peer_id(c->cluster, peer);
	enum status st;

	/* Ignore Raft messages from nodes that are unknown, belong to another cluster or were
	 * rolled back. */
	if (!c->started || c->closing || id == 0)
		return;
	st = consensus_receive(c->consensus, id, peer, bytes, len);
	if (st == ST_OK)
		return;
	/* Dropping a late vote is routine and logged only at debug level, unlike a decoding
	 * failure. */
	if (st == ST_INVALID || st == ST_CLOSED)
		ev.level = 4;
	buf_reset(&c->event_text);
	buf_printf(&c->event_text, "dropped a Raft message from '%s': %s", peer, status_text(st));
	ev.text = buf_text(&c->event_text);
	core_emit(c, &ev);
}

uint32_t core_checksum(const uint8_t *bytes, size_t len)
{
	return (uint32_t)XXH3_64bits(bytes, len);
}

static bool checksum_matches(const uint8_t *bytes, size_t len)
{
	struct cursor trailer = cursor_of(bytes + len, MESSAGE_CHECKSUM_BYTES);
	uint32_t expected;

	return cursor_u32(&trailer, &expected) == ST_OK && expected == core_checksum(bytes, len);
}

/* Any Erlang node can send us a binary, so only a valid cluster-channel message identifies the
 * sender as a non-member. Handling it may replace the link being read, so it is deferred to the
 * next loop iteration. */
void core_receive_nonmember(struct core *c, const char *peer, const uint8_t *bytes, size_t len)
{
	if (c->nonmember[0] != '\0' || strlen(peer) >= sizeof c->nonmember || c->closing)
		return;
	if (len < 1 + MESSAGE_CHECKSUM_BYTES || bytes[0] != CHANNEL_CLUSTER ||
	    !checksum_matches(bytes, len - MESSAGE_CHECKSUM_BYTES))
		return;
	memcpy(c->nonmember, peer, strlen(peer) + 1);
	c->dirty = true;
}

static void log_bad_checksum(struct core *c, const char *peer, size_t len)
{
	struct core_event ev = {.type = CORE_EV_TRACE, .level = 1, .peer = peer};

	buf_reset(&c->event_text);
	buf_printf(&c->event_text, "dropped a message from '%s': checksum mismatch (%zu bytes)",
	           peer, len);
	ev.text = buf_text(&c->event_text);
	core_emit(c, &ev);
}

static bool is_member(const struct core *c, uint64_t id)
{
	for (size_t i = 0; id != 0 && i < c->view.n_members; i++) {
		if (c->view.members[i].id == id)
			return true;
	}
	return false;
}

void core_receive(struct core *c, const char *peer, uint64_t epoch, const uint8_t *bytes,
                  size_t len)
{
	uint64_t id;

	if (len < 1 + MESSAGE_CHECKSUM_BYTES || c->closing)
		return;
	/* TCP's 16-bit checksum misses some corruption, and no module would detect a corrupted term
	 * or log entry. */
	len -= MESSAGE_CHECKSUM_BYTES;
	if (!checksum_matches(bytes, len)) {
		log_bad_checksum(c, peer, len);
		return;
	}
	switch (bytes[0]) {
	case CHANNEL_CLUSTER:
		handle_cluster_message(c, peer, epoch, bytes + 1, len - 1);
		break;
	case CHANNEL_RAFT:
		handle_raft_message(c, peer, bytes + 1, len - 1);
		break;
	case CHANNEL_FORWARD:
		/* Only members of this cluster may forward reads and writes. */
		if (is_member(c, cluster_peer_id(c->cluster, peer)))
			core_handle_forward(c, peer, bytes + 1, len - 1);
		break;
	case CHANNEL_CONSISTENCY:
		/* A member fetching its first snapshot has no Raft configuration yet, but must
		 * still report its progress. */
		id = cluster_peer_id(c->cluster, peer);
		if (is_member(c, id) || (id != 0 && c->view.n_members == 0))
			core_consistency_receive(c, peer, bytes + 1, len - 1);
		break;
	case CHANNEL_REPORT:
		/* Reports are also accepted from nodes that have not joined a cluster yet. */
		core_handle_report(c, peer, bytes + 1, len - 1);
		break;
	case CHANNEL_PEER:
		core_handle_peer_frame(c, cluster_peer_id(c->cluster, peer),
		                       (struct bytes_view){bytes + 1, len - 1});
		break;
	case CHANNEL_DIRECTORY:
		id = cluster_peer_id(c->cluster, peer);
		if (is_member(c, id))
			core_handle_directory(c, id, (struct bytes_view){bytes + 1, len - 1});
		break;
	default:
		break; /* ignore channels added by later releases */
	}
}

const char *core_member_name(const struct core *c, uint64_t raft_id)
{
	size_t i;

	for (i = 0; i < c->view.n_members; i++) {
		if (c->view.members[i].id == raft_id)
			return c->view.members[i].name;
	}
	return NULL;
}

const char *core_leader_name(const struct core *c)
{
	return core_member_name(c, c->view.leader_id); /* no member has ID 0 */
}
