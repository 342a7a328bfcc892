#include "cmd/erlmcp/serve_nodes.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>
#include <time.h>

#include "cli/cli.h"
#include "cmd/erlmcp/local_cluster.h"
#include "http/io/proxy.h"
#include "net/listener.h"
#include "os/loop.h"

enum { LOOK_US = 200 * 1000 }; /* interval for checking whether the cluster has exited */

struct host {
	struct loop *loop;
	struct balancer *balancer;
	struct own_node *nodes;
	unsigned serving;              /* bit i is set while node i is serving */
	pid_t killable[OWN_NODES_MAX]; /* last PID printed per node, or 0 */
	bool over;
	int code;
};

static int64_t now_us(void *arg)
{
	struct timespec now;

	(void)arg;
	(void)clock_gettime(CLOCK_MONOTONIC, &now);
	return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static int64_t deadline_us(void *arg)
{
	return now_us(arg) + LOOK_US;
}

/* Print the commands for killing each node. A two-node cluster loses its quorum if either node is
 * killed. */
static void invite(struct host *h)
{
	const unsigned n = h->nodes->nodes;

	(void)printf("\n%u nodes serve them. Kill one: %s.\n\n", n,
	             n > 2 ? "calls go on at the others" : "calls wait until it is back");
	for (unsigned i = 0; i < n; i++) {
		h->killable[i] = own_node_process(h->nodes, i);
		(void)printf("  kill -9 %-8ld # node %u\n", (long)h->killable[i], i + 1);
	}
	(void)printf("\nIt starts again by itself, and has all that it had.\n");
	(void)fflush(stdout);
}

/* Report that a node is serving again, unless its PID is unchanged: on a busy machine a node can
 * briefly stop serving without restarting. */
static void greet(struct host *h, unsigned server)
{
	const pid_t pid = own_node_process(h->nodes, server);

	if (pid == h->killable[server])
		return;
	h->killable[server] = pid;
	(void)fprintf(stderr, "erlmcp: node %u is back: kill -9 %ld\n", server + 1, (long)pid);
}

static void on_changed(void *arg, unsigned server, bool serves)
{
	struct host *h = arg;

	if (serves)
		h->serving |= 1U << server;
	else
		h->serving &= ~(1U << server);
	if (serves && h->killable[0] != 0)
		greet(h, server);
	else if (h->serving == (1U << h->nodes->nodes) - 1)
		invite(h);
}

static void end(struct host *h)
{
	if (h->over)
		return;
	h->over = true;
	balancer_close(h->balancer);
	loop_close(h->loop);
}

static void on_signal(void *arg, int number)
{
	(void)number;
	end(arg);
}

static void turn(void *arg)
{
	struct host *h = arg;

	if (h->over || !own_node_ended(h->nodes, &h->code))
		return;
	(void)fprintf(stderr, "erlmcp: the nodes ended (exit code %d)\n", h->code);
	end(h);
}

static void find_servers(const struct own_node *n, struct balancer_config *ret)
{
	ret->n_servers = n->nodes;
	for (unsigned i = 0; i < n->nodes; i++)
		ret->servers[i] = address_loopback(i + 1, (uint16_t)n->ports[i]);
}

int serve_nodes(struct own_node *n, unsigned port, void (*welcome)(const char *url))
{
	struct host h = {.nodes = n, .code = CLI_OK};
	const struct loop_ops ops = {.arg = &h,
	                             .turn = turn,
	                             .deadline_us = deadline_us,
	                             .now_us = now_us,
	                             .signalled = on_signal};
	const struct balancer_ops balancer = {.arg = &h, .changed = on_changed};
	struct balancer_config config = {.interface = "127.0.0.1", .port = (uint16_t)port};
	char url[64];

	find_servers(n, &config);
	(void)listener_descriptors();
	if (loop_new(&ops, &h.loop) != ST_OK ||
	    balancer_open(loop_uv(h.loop), &config, &balancer, &h.balancer) != ST_OK ||
	    loop_start(h.loop) != ST_OK) {
		(void)fprintf(stderr, "erlmcp: there are not enough memory or files\n");
		own_node_stop(n);
		return CLI_FAILED;
	}
	(void)snprintf(url, sizeof url, "http://127.0.0.1:%u/mcp", port);
	welcome(url);
	loop_run(h.loop);
	own_node_stop(n);
	balancer_free(h.balancer);
	loop_free(h.loop);
	return h.code;
}
