#include "node/sandbox_cluster.h"

#include <unistd.h>

#include "lib/net/outgoing.h"
#include "node/node_internal.h"
#include "upstream/sandbox/cluster_file.h"

enum { UPDATE_INTERVAL_US = 50000 };

static int reservations_fd; /* the node's sandbox_cluster_fd, for reserve_port() */

static void reserve_port(uint16_t port)
{
	cluster_file_reserve_port(reservations_fd, port);
}

void sandbox_cluster_close(struct node *n)
{
	outgoing_watch_local_ports(NULL);
	if (n->sandbox_cluster_fd > 0)
		(void)close(n->sandbox_cluster_fd);
	n->sandbox_cluster_fd = -1;
}

static void add_member_address(void *arg, const union address *address)
{
	network_cluster_add_host(arg, address);
}

static void write_cluster(const struct node *n)
{
	const struct node_config *config = n->config;
	struct network_cluster cluster = {0};

	network_cluster_add_port(&cluster, (uint16_t)config->http_port);
	network_cluster_add_port(&cluster, (uint16_t)config->epmd_port);
	if (n->net != NULL) {
		network_cluster_add_port(&cluster, net_port(n->net));
		net_each_member_address(n->net, add_member_address, &cluster);
	}
	for (uint32_t port = config->dist_listen_min;
	     port <= config->dist_listen_max && cluster.n_ports < NETWORK_CLUSTER_MAX; port++)
		network_cluster_add_port(&cluster, (uint16_t)port);
	cluster_file_write(n->sandbox_cluster_fd, &cluster);
}

int sandbox_cluster_open(struct node *n)
{
	n->sandbox_cluster_fd = reservations_fd = cluster_file_create();
	outgoing_watch_local_ports(reserve_port);
	write_cluster(n);
	return n->sandbox_cluster_fd;
}

void sandbox_cluster_tick(struct node *n, int64_t now_us)
{
	if (n->sandbox_cluster_fd <= 0 || now_us - n->sandbox_cluster_us < UPDATE_INTERVAL_US)
		return;
	n->sandbox_cluster_us = now_us;
	write_cluster(n);
}
