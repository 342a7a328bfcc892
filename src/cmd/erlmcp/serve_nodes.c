#include "cmd/erlmcp/serve_nodes.h"

#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>
#include <time.h>

#include "cmd/erlmcp/local_cluster.h"
#include "lib/http/io/proxy.h"
#include "lib/net/listener.h"
#include "lib/os/clock.h"
#include "lib/os/loop.h"
#include "mcp/effect.h"
#include "node/cli/cli.h"

enum { POLL_US = 200 * 1000 }; /* interval for checking whether the cluster has exited */

struct serve_state {
	struct loop *loop;
	struct http_proxy *balancer;
	struct local_cluster *cluster;
	unsigned serving_mask;               /* bit i is set while node i is serving */
	pid_t printed_pids[LOCAL_NODES_MAX]; /* last PID printed per node, or 0 */
	bool stopping;
	int exit_code;
};

static int64_t now_us(void *arg)
{
	(void)arg;
	return clock_us(CLOCK_MONOTONIC);
}

static int64_t deadline_us(void *arg)
{
	return now_us(arg) + POLL_US;
}

/* Print the commands for killing each node. A two-node cluster loses its quorum if either node is
 * killed. */
static void print_kill_commands(struct serve_state *state)
{
	const unsigned n = state->cluster->n_nodes;

	(void)printf("\n%u nodes are serving. Kill one to test failover: %s.\n\n", n,
	             n > 2 ? "calls continue on the others" : "calls wait until it is back");
	for (unsigned i = 0; i < n; i++) {
		state->printed_pids[i] = local_cluster_node_pid(state->cluster, i);
		(void)printf("  kill -9 %-8ld # node %u\n", (long)state->printed_pids[i], i + 1);
	}
	(void)printf("\nThe node restarts automatically and keeps its data.\n");
	(void)fflush(stdout);
}

/* Report that a node is serving again, unless its PID is unchanged: on a busy machine a node can
 * briefly stop serving without restarting. */
static void report_restart(struct serve_state *state, unsigned index)
{
	const pid_t pid = local_cluster_node_pid(state->cluster, index);

	if (pid == state->printed_pids[index])
		return;
	state->printed_pids[index] = pid;
	(void)fprintf(stderr, "erlmcp: node %u is back: kill -9 %ld\n", index + 1, (long)pid);
}

static void on_health_changed(void *arg, unsigned index, bool serving)
{
	struct serve_state *state = arg;

	if (serving)
		state->serving_mask |= 1U << index;
	else
		state->serving_mask &= ~(1U << index);
	if (serving && state->printed_pids[0] != 0)
		report_restart(state, index);
	else if (state->serving_mask == (1U << state->cluster->n_nodes) - 1)
		print_kill_commands(state);
}

static void begin_shutdown(struct serve_state *state)
{
	if (state->stopping)
		return;
	state->stopping = true;
	http_proxy_close(state->balancer);
	loop_close(state->loop);
}

static void on_signal(void *arg, int signum)
{
	(void)signum;
	begin_shutdown(arg);
}

static void on_iteration(void *arg)
{
	struct serve_state *state = arg;

	if (state->stopping || !local_cluster_poll_exit(state->cluster, &state->exit_code))
		return;
	(void)fprintf(stderr, "erlmcp: the nodes exited (exit code %d)\n", state->exit_code);
	begin_shutdown(state);
}

static void set_backends(const struct local_cluster *cluster, struct http_proxy_config *ret)
{
	ret->n_backends = cluster->n_nodes;
	for (unsigned i = 0; i < cluster->n_nodes; i++)
		ret->backends[i] = address_loopback(i + 1, (uint16_t)cluster->http_ports[i]);
}

int serve_nodes(struct local_cluster *cluster, unsigned port, const struct node_config *settings,
                void (*on_ready)(const struct local_cluster *cluster,
                                 const struct node_config *settings))
{
	struct serve_state state = {.cluster = cluster, .exit_code = CLI_OK};
	const struct loop_ops ops = {.arg = &state,
	                             .on_iteration = on_iteration,
	                             .deadline_us = deadline_us,
	                             .now_us = now_us,
	                             .on_signal = on_signal};
	const struct http_proxy_ops balancer = {.arg = &state,
	                                        .on_health_change = on_health_changed};
	AUTO_BUF page = buf_with_limit(SIZE_MAX);
	struct http_proxy_config config = {.interface = "127.0.0.1",
	                                   .port = (uint16_t)port,
	                                   .unavailable_text = effect_describe(
	                                       &page, EFFECT_UNKNOWN, "no node is available", NULL),
	                                   .retry_timeout_ms = HTTP_PROXY_RETRY_TIMEOUT_MS};

	set_backends(cluster, &config);
	(void)listener_raise_fd_limit();
	if (loop_new(&ops, &state.loop) != ST_OK ||
	    http_proxy_open(loop_uv(state.loop), &config, &balancer, &state.balancer) != ST_OK ||
	    loop_start(state.loop) != ST_OK) {
		(void)fprintf(
		    stderr,
		    "erlmcp: cannot start the load balancer: out of memory or file descriptors\n");
		local_cluster_stop(cluster);
		return CLI_FAILED;
	}
	on_ready(cluster, settings);
	loop_run(state.loop);
	local_cluster_stop(cluster);
	http_proxy_free(state.balancer);
	loop_free(state.loop);
	return state.exit_code;
}
