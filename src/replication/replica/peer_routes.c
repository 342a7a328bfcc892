#include "replication/replica/peer_routes.h"

#include "lib/base/cursor.h"

void peer_directory_encode(const struct peer_view *view, uint64_t term, struct buf *b)
{
	buf_u64(b, term);
	for (size_t i = 0; i < view->n; i++) {
		const struct cluster_peer *peer = &view->peers[i];

		if (!peer->connected)
			continue;
		buf_u64(b, peer->raft_id);
		buf_u64(b, peer->process);
		buf_u8(b, (uint8_t)peer->liveness);
		buf_u8(b, peer->serving);
	}
}

static bool decode_entry(struct cursor *c, struct cluster_peer *ret)
{
	uint8_t liveness;
	uint8_t serving;

	if (cursor_u64(c, &ret->raft_id) != ST_OK || cursor_u64(c, &ret->process) != ST_OK ||
	    cursor_u8(c, &liveness) != ST_OK || cursor_u8(c, &serving) != ST_OK ||
	    ret->process == 0 || liveness > RUN_DEAD || serving > 1)
		return false;
	ret->liveness = (enum run_liveness)liveness;
	ret->serving = serving == 1;
	ret->connected = true;
	return true;
}

enum status peer_routes_receive(struct peer_routes *r, uint64_t sender, struct bytes_view directory)
{
	struct cursor c = cursor_of(directory.at, directory.len);
	struct peer_directory d = {.n = 0};

	if (cursor_u64(&c, &d.term) != ST_OK)
		return ST_MALFORMED;
	for (; c.left > 0; d.n++) {
		if (d.n == MEMBERS_MAX || !decode_entry(&c, &d.peers[d.n]))
			return ST_MALFORMED;
	}
	if (d.term >= r->directory.term) {
		r->directory = d;
		r->directory_sender = sender;
	}
	return ST_OK;
}

static const struct cluster_peer *find_member(const struct peer_view *view, uint64_t raft_id)
{
	for (size_t i = 0; i < view->n; i++) {
		if (view->peers[i].raft_id == raft_id)
			return &view->peers[i];
	}
	return NULL;
}

static bool has_exited(const struct peer_view *view, uint64_t process)
{
	for (size_t i = 0; i < view->n; i++) {
		if (view->peers[i].process == process)
			return view->peers[i].exited;
	}
	return false;
}

static void add_route(struct peer_routes *r, const struct cluster_peer *peer, uint64_t next_hop)
{
	if (r->n == MEMBERS_MAX)
		return;
	r->routes[r->n++] =
	    (struct peer_route){.process = peer->process,
	                        .next_hop = next_hop,
	                        .relayed = next_hop != peer->raft_id,
	                        .serving = peer->serving && peer->liveness == RUN_ALIVE};
}

/* Record the leader's report of a process in its entry or, if it has none, in the oldest one. */
static void record_relayed(struct peer_routes *r, const struct cluster_peer *peer, int64_t now_us)
{
	struct relayed_process *entry = &r->relayed[0];

	for (size_t i = 1; i < MEMBERS_MAX && entry->process != peer->process; i++) {
		if (r->relayed[i].process == peer->process ||
		    r->relayed[i].seen_us < entry->seen_us)
			entry = &r->relayed[i];
	}
	*entry = (struct relayed_process){peer->raft_id, peer->process, peer->liveness, now_us};
}

/* Return true if one of the n peers is a connected successor of a relayed process. */
static bool is_replaced(const struct relayed_process *entry, const struct cluster_peer *peers,
                        size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (peers[i].connected && peers[i].raft_id == entry->raft_id &&
		    peers[i].process != entry->process)
			return true;
	}
	return false;
}

/* Treat every relayed process as unconfirmed until the directory confirms it again. */
static void expire_relayed(struct peer_routes *r, const struct peer_view *view, int64_t now_us)
{
	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		struct relayed_process *entry = &r->relayed[i];

		if (entry->process == 0)
			continue;
		if (now_us - entry->seen_us >= PROCESS_TIMEOUT_US ||
		    has_exited(view, entry->process) || is_replaced(entry, view->peers, view->n) ||
		    is_replaced(entry, r->directory.peers, r->directory.n))
			*entry = (struct relayed_process){0};
		else if (entry->liveness == RUN_ALIVE)
			entry->liveness = RUN_SUSPECT;
	}
}

void peer_routes_update(struct peer_routes *r, const struct peer_view *view, int64_t now_us)
{
	const struct cluster_peer *leader = find_member(view, view->leader_id);

	r->n = 0;
	for (size_t i = 0; i < view->n; i++) {
		if (view->peers[i].connected)
			add_route(r, &view->peers[i], view->peers[i].raft_id);
	}
	expire_relayed(r, view, now_us);
	if (leader == NULL || !leader->connected || r->directory_sender != leader->raft_id)
		return;
	for (size_t i = 0; i < r->directory.n; i++) {
		const struct cluster_peer *listed = &r->directory.peers[i];
		const struct cluster_peer *known = find_member(view, listed->raft_id);

		if (listed->raft_id == view->self_id || (known != NULL && known->connected) ||
		    has_exited(view, listed->process))
			continue;
		add_route(r, listed, leader->raft_id);
		record_relayed(r, listed, now_us);
	}
}

enum run_liveness peer_routes_relayed_liveness(const struct peer_routes *r, uint64_t process)
{
	for (size_t i = 0; process != 0 && i < MEMBERS_MAX; i++) {
		if (r->relayed[i].process == process)
			return r->relayed[i].liveness;
	}
	return RUN_DEAD;
}
