/* Opens the node's Erlang distribution network and forwards link events to the replica core. */
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "node/node_internal.h"

static void on_link_up(void *arg, const char *peer, uint64_t epoch)
{
	struct node *n = arg;

	core_link_up(n->core, peer, epoch);
}

static void on_link_down(void *arg, const char *peer, uint64_t epoch, const char *reason)
{
	struct node *n = arg;

	log_line(n->log, LOG_DEBUG, "link to '%s' closed: %s", peer, reason);
	core_link_down(n->core, peer, epoch);
}

static void on_liveness_connected(void *arg, const char *peer, uint64_t epoch, uint64_t local,
                                  uint64_t remote)
{
	const struct link_endpoints ends = {local, remote};
	struct node *n = arg;

	core_link_liveness_up(n->core, peer, epoch, &ends);
}

static void on_peer_dead(void *arg, const char *peer, uint64_t epoch)
{
	struct node *n = arg;

	log_line(n->log, LOG_DEBUG, "liveness connection to '%s' closed: the peer has exited",
	         peer);
	core_link_dead(n->core, peer, epoch);
}

static void on_link_rejected(void *arg, const char *peer, enum node_refusal reason)
{
	struct node *n = arg;

	core_link_rejected(n->core, peer, reason);
}

/* A voter sends nothing while it stores its vote, and closing its link would lose that vote. A node
 * that serves does not need the stalled member. */
static bool on_member_stalled(void *arg, const char *peer)
{
	struct node *n = arg;

	core_link_stalled(n->core, peer);
	return core_state(n->core) != CLUSTER_SERVING && core_state(n->core) != CLUSTER_DEGRADED;
}

bool node_requires_encryption(const struct node *n)
{
	return core_seen_state_version(n->core) >= STATE_VERSION_0_12;
}

/* Other peers may be Erlang nodes, which cannot encrypt without certificates. */
static bool requires_encryption(void *arg, bool is_member)
{
	return is_member && node_requires_encryption(arg);
}

static void on_message(void *arg, const char *peer, uint64_t epoch, const uint8_t *bytes,
                       size_t len)
{
	struct node *n = arg;

	core_receive(n->core, peer, epoch, bytes, len);
}

static void on_nonmember_message(void *arg, const char *peer, const uint8_t *bytes, size_t len)
{
	struct node *n = arg;

	core_receive_nonmember(n->core, peer, bytes, len);
}

static void on_foreign_node(void *arg, const char *peer, bool up, const char *reason)
{
	struct node *n = arg;

	log_line(n->log, LOG_DEBUG, "foreign node '%s' %s%s%s", peer, up ? "arrived" : "left",
	         reason == NULL ? "" : ": ", reason == NULL ? "" : reason);
}

static void on_connection_rejected(void *arg, const char *peer, const char *address,
                                   const char *reason)
{
	struct node *n = arg;

	log_line(n->log, LOG_WARNING, "Refused a connection from '%s' at %s: %s", peer, address,
	         reason);
}

static void on_net_trace(void *arg, const char *text)
{
	struct node *n = arg;

	log_line(n->log, LOG_DEBUG, "%s", text);
}

static void on_listener_moved(void *arg, const char *address)
{
	struct node *n = arg;

	log_line(n->log, strcmp(address, n->config->dist_interface) == 0 ? LOG_INFO : LOG_WARNING,
	         "Listening for other nodes on %s (dist_interface is %s)", address,
	         n->config->dist_interface);
}

static void build_net_config(const struct node_config *from, struct net_config *to)
{
	size_t i;

	memset(to, 0, sizeof *to);
	memcpy(to->name, from->node_name, sizeof to->name);
	to->short_names = from->short_names;
	memcpy(to->cookie, from->cookie, sizeof to->cookie);
	memcpy(to->previous_cookie, from->previous_cookie, sizeof to->previous_cookie);
	for (i = 0; i < from->n_expected; i++) {
		if (strcmp(from->expected[i], from->node_name) != 0)
			memcpy(to->members[to->n_members++], from->expected[i], NET_NAME_MAX);
	}
	memcpy(to->interface, from->dist_interface, sizeof to->interface);
	to->listen_min = (uint16_t)from->dist_listen_min;
	to->listen_max = (uint16_t)from->dist_listen_max;
	to->epmd_port = (uint16_t)from->epmd_port;
	to->ticktime_s = from->net_ticktime_s;
	to->peer_idle_timeout_ms = from->peer_idle_timeout_ms;
	to->listen = true;
	to->epmd = from->epmd_port != 0;
}

bool node_open_net(struct node *n)
{
	const struct net_ops ops = {
	    .arg = n,
	    .on_member_up = on_link_up,
	    .on_member_down = on_link_down,
	    .on_liveness_up = on_liveness_connected,
	    .on_member_dead = on_peer_dead,
	    .on_member_message = on_message,
	    .on_nonmember_message = on_nonmember_message,
	    .on_call = node_on_call,
	    .on_foreign_node = on_foreign_node,
	    .on_rejected = on_connection_rejected,
	    .on_trace = on_net_trace,
	    .on_mtu_blackhole = path_watch_on_loss,
	    .on_member_rejected = on_link_rejected,
	    .on_member_stalled = on_member_stalled,
	    .requires_encryption = requires_encryption,
	    .on_connect_status = node_on_peer_unreachable,
	    .on_listener_moved = on_listener_moved,
	};
	struct net_config *config = xmalloc(sizeof *config);
	const char *reason;
	enum status st;

	build_net_config(n->config, config);
	config->tls = n->tls.ports[TLS_PORT_DIST].context;
	st = net_open(loop_uv(n->loop), config, &ops, &n->net, &reason);
	free(config);
	if (st != ST_OK)
		log_line(n->log, LOG_ERROR, "Cannot start Erlang distribution: %s", reason);
	return st == ST_OK;
}
