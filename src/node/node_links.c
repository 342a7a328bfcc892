/* Opens the node's Erlang distribution network and forwards link events to the replica core. */
#include <stdlib.h>
#include <string.h>

#include "node/node_internal.h"

static void on_link_up(void *arg, const char *peer, uint64_t epoch)
{
	struct node *n = arg;

	core_link_up(n->core, peer, epoch);
}

static void on_link_down(void *arg, const char *peer, uint64_t epoch, const char *why)
{
	struct node *n = arg;

	log_line(n->log, LOG_DEBUG, "link to '%s' closed: %s", peer, why);
	core_link_down(n->core, peer, epoch);
}

static void on_life(void *arg, const char *peer, uint64_t epoch, uint64_t own, uint64_t other)
{
	const struct link_ends ends = {own, other};
	struct node *n = arg;

	core_link_life(n->core, peer, epoch, &ends);
}

static void on_dead(void *arg, const char *peer, uint64_t epoch)
{
	struct node *n = arg;

	log_line(n->log, LOG_DEBUG, "no process holds the life line to '%s' any more", peer);
	core_link_dead(n->core, peer, epoch);
}

static void on_refusal(void *arg, const char *peer, enum node_refusal why)
{
	struct node *n = arg;

	core_link_refused(n->core, peer, why);
}

static void on_message(void *arg, const char *peer, uint64_t epoch, const uint8_t *bytes,
                       size_t len)
{
	struct node *n = arg;

	core_message(n->core, peer, epoch, bytes, len);
}

static void on_stranger(void *arg, const char *peer, const uint8_t *bytes, size_t len)
{
	struct node *n = arg;

	core_stranger(n->core, peer, bytes, len);
}

static void on_foreign(void *arg, const char *peer, bool up, const char *why)
{
	struct node *n = arg;

	log_line(n->log, LOG_DEBUG, "foreign node '%s' %s%s%s", peer, up ? "arrived" : "left",
	         why == NULL ? "" : ": ", why == NULL ? "" : why);
}

static void on_refused(void *arg, const char *peer, const char *address, const char *why)
{
	struct node *n = arg;

	log_line(n->log, LOG_WARNING, "Refused a connection of '%s' from %s: %s", peer, address,
	         why);
}

static void on_net_trace(void *arg, const char *text)
{
	struct node *n = arg;

	log_line(n->log, LOG_DEBUG, "%s", text);
}

static void net_config_of(const struct node_config *from, struct net_config *to)
{
	size_t i;

	memset(to, 0, sizeof *to);
	memcpy(to->name, from->node_name, sizeof to->name);
	to->short_names = from->short_names;
	memcpy(to->cookie, from->cookie, sizeof to->cookie);
	for (i = 0; i < from->n_expected; i++) {
		if (strcmp(from->expected[i], from->node_name) != 0)
			memcpy(to->members[to->n_members++], from->expected[i], NET_NAME_MAX);
	}
	memcpy(to->interface, from->dist_interface, sizeof to->interface);
	to->listen_min = (uint16_t)from->dist_listen_min;
	to->listen_max = (uint16_t)from->dist_listen_max;
	to->epmd_port = (uint16_t)from->epmd_port;
	to->ticktime_s = from->net_ticktime_s;
	to->member_silence_ms = from->member_silence_ms;
	to->listen = true;
	to->epmd = from->epmd_port != 0;
}

bool node_open_net(struct node *n)
{
	const struct net_ops ops = {
	    .arg = n,
	    .member_up = on_link_up,
	    .member_down = on_link_down,
	    .member_life = on_life,
	    .member_dead = on_dead,
	    .member_message = on_message,
	    .member_stranger = on_stranger,
	    .call = node_on_call,
	    .foreign = on_foreign,
	    .refused = on_refused,
	    .trace = on_net_trace,
	    .large_lost = path_watch_lost,
	    .member_refused = on_refusal,
	    .waiting = node_on_waiting,
	};
	struct net_config *config = malloc(sizeof *config);
	const char *why = "out of memory";
	enum status st = ST_NOMEM;

	if (config != NULL) {
		net_config_of(n->config, config);
		st = net_open(loop_uv(n->loop), config, &ops, &n->net, &why);
	}
	free(config);
	if (st != ST_OK)
		log_line(n->log, LOG_ERROR, "The network cannot be opened: %s", why);
	return st == ST_OK;
}
