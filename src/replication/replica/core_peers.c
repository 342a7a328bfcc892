/* Connects the peer channel (peer_channel.h) and its routes (peer_routes.h) to the replica's links
 * and its view of the cluster. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "replication/replica/core_internal.h"
#include "replication/replica/peer_channel.h"

enum {
	/* The leader sends its directory when it changes, and this often in case it was lost. */
	DIRECTORY_INTERVAL_US = 500000,
	REJOIN_GRACE_MAX_US = 3000000, /* as long as an owner needs to stop its instances */
	DIRECTORY_BYTES_MAX = 512,     /* fits MEMBERS_MAX entries */
};

struct core_peers {
	struct peer_channel *channel;
	struct peer_routes routes;
	struct peer_view view;     /* as of the last step */
	bool rejecting;            /* the node rejected requests at the last step */
	struct buf directory;      /* leader only: the directory last sent */
	struct buf scratch;        /* leader only: the current directory */
	int64_t next_directory_us; /* leader only: when to send it again */
};

static void send_frame(void *arg, uint64_t next_hop, const struct peer_frame *frame)
{
	struct core *c = arg;
	const char *name = core_member_name(c, next_hop);

	if (name == NULL)
		return;
	core_begin_message(c, CHANNEL_PEER);
	peer_frame_encode(frame, &c->out);
	core_send_message(c, name, TRAFFIC_BULK);
}

enum status core_peers_open(struct core *c)
{
	const struct peer_transport transport = {.arg = c, .send = send_frame};
	struct core_peers *peers = calloc(1, sizeof *peers);

	if (peers == NULL || peer_channel_new(&transport, &peers->channel) != ST_OK) {
		free(peers);
		return ST_NOMEM;
	}
	buf_init(&peers->directory, DIRECTORY_BYTES_MAX);
	buf_init(&peers->scratch, DIRECTORY_BYTES_MAX);
	c->peers = peers;
	return ST_OK;
}

void core_peers_free(struct core *c)
{
	peer_channel_free(c->peers->channel);
	buf_close(&c->peers->directory);
	buf_close(&c->peers->scratch);
	free(c->peers);
}

static void publish_directory(struct core *c, int64_t now_us)
{
	struct core_peers *peers = c->peers;
	struct buf current = peers->scratch;

	buf_reset(&current);
	peer_directory_encode(&peers->view, c->view.term, &current);
	peers->scratch = current;
	if (buf_status(&current) != ST_OK ||
	    (now_us < peers->next_directory_us && current.len == peers->directory.len &&
	     memcmp(current.base, peers->directory.base, current.len) == 0))
		return;
	peers->scratch = peers->directory;
	peers->directory = current;
	peers->next_directory_us = now_us + DIRECTORY_INTERVAL_US;
	for (size_t i = 0; i < peers->view.n; i++) {
		const struct cluster_peer *peer = &peers->view.peers[i];

		if (peer->connected)
			core_send(c, core_member_name(c, peer->raft_id), CHANNEL_DIRECTORY,
			          TRAFFIC_URGENT, current.base, current.len);
	}
}

void core_peers_step(struct core *c, int64_t now_us)
{
	struct core_peers *peers = c->peers;

	peers->view.self_id = c->view.self_id;
	peers->view.leader_id = c->view.leader_id;
	peers->view.n = cluster_peers(c->cluster, &c->view, now_us, peers->view.peers);
	if (c->view.role == ROLE_LEADER)
		publish_directory(c, now_us);
	peer_routes_update(&peers->routes, &peers->view, now_us);
	peer_channel_step(peers->channel, core_process_id(c), &peers->routes, now_us);
	/* A node that rejects requests may have ignored messages. */
	if (peers->rejecting && !c->rejecting)
		peer_channel_signal_all(peers->channel);
	peers->rejecting = c->rejecting;
}

void core_handle_peer_frame(struct core *c, uint64_t raft_id, struct bytes_view bytes)
{
	const struct peer_view *view = &c->peers->view;
	struct peer_frame frame;

	if (peer_frame_decode(bytes, &frame) != ST_OK)
		return;
	for (size_t i = 0; i < view->n; i++) {
		if (view->peers[i].raft_id == raft_id)
			peer_channel_receive(c->peers->channel, view->peers[i].process, &frame);
	}
}

void core_handle_directory(struct core *c, uint64_t raft_id, struct bytes_view bytes)
{
	if (peer_routes_receive(&c->peers->routes, raft_id, bytes) != ST_OK)
		return; /* the leader sends it again */
}

struct peer_channel *core_peer_channel(struct core *c)
{
	return c->peers->channel;
}

/* While this node was down or cut off, a process that it could not hear may have served with the
 * others until a moment ago. No grace period therefore ends just after this node has rejoined, not
 * even that of a process which it has never heard. */
static enum run_liveness direct_liveness(const struct core *c, uint64_t process, int64_t grace_us)
{
	const int64_t now_us = c->ops.now_us(c->ops.arg);
	const bool has_just_rejoined = now_us - c->absent_us < MIN(grace_us, REJOIN_GRACE_MAX_US);

	if (!has_just_rejoined)
		return cluster_run_liveness(c->cluster, process, now_us, grace_us);
	if (cluster_run_may_be_unheard(c->cluster, &c->view, process))
		return RUN_SUSPECT;
	return cluster_run_liveness(c->cluster, process, now_us, INT64_MAX);
}

enum run_liveness core_process_liveness(const struct core *c, uint64_t process, int64_t grace_us)
{
	const enum run_liveness direct = direct_liveness(c, process, grace_us);
	const enum run_liveness relayed = peer_routes_relayed_liveness(&c->peers->routes, process);

	return direct < relayed ? direct : relayed;
}
