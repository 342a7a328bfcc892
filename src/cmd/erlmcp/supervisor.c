#include "cmd/erlmcp/supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "cmd/erlmcp/local_cluster.h"
#include "cmd/erlmcp/local_config.h"
#include "cmd/erlmcp/log_filter.h"
#include "cmd/erlmcp/main.h"
#include "lib/os/clock.h"
#include "node/cli/cli.h"
#include "node/cli/serve_instance.h"
#include "node/node.h"

enum {
	DRAIN_WAIT_MS = 1000,    /* before the second signal, which ends draining */
	STOP_TIMEOUT_MS = 5000,  /* short, because no node remains to take over leadership */
	RESTART_DELAY_MS = 1000, /* gives the other nodes time to detect the failure */
	LINE_MAX = 4096,         /* longer log lines are split */
};

struct node_process {
	pid_t pid; /* 0 if not running */
	int pidfd;
	int log_fd; /* pipe from the node's log, or -1 if it logs directly to stderr */
	size_t line_len;
	char line[LINE_MAX];   /* incomplete log line read so far */
	int64_t restart_at_ms; /* monotonic time of the next start */
};

struct supervisor {
	struct cli *cli;
	const struct local_cluster *cluster;
	struct log_filter log_filter;
	struct node_process nodes[LOCAL_NODES_MAX];
	bool stopping; /* all nodes are being stopped; do not restart any */
	int exit_code;
};

/* --- Starting a node ------------------------------------------------------------------------- */

/* Entry point of a forked node. Redirects stdout to stderr, where MCP clients collect logs. */
static int node_process_main(const struct supervisor *sup, unsigned index, int log_fd,
                             pid_t supervisor_pid)
{
	const int null = open("/dev/null", O_RDONLY | O_CLOEXEC);

	if (null < 0 || dup2(null, STDIN_FILENO) < 0 ||
	    (log_fd >= 0 && dup2(log_fd, STDERR_FILENO) < 0) ||
	    dup2(STDERR_FILENO, STDOUT_FILENO) < 0 || prctl(PR_SET_PDEATHSIG, SIGTERM) != 0 ||
	    getppid() != supervisor_pid)
		return EXIT_START;
	if (index > 0) {
		local_config_select_node(sup->cluster, index);
		if (cli_load_config(sup->cli, CLI_LOAD_RUN) != CLI_OK)
			return EXIT_START;
	}
	sup->cli->config.values.local = !sup->cluster->exposed;
	sup->cli->config.values.supervised = true;
	sup->cli->config.values.labels_log = log_fd >= 0;
	(void)mkdir(sup->cli->config.values.data_dir, 0700);
	if (sup->cluster->discoverable && !serve_instance_record(sup->cli, sup->cluster->url))
		(void)fprintf(stderr,
		              "erlmcp: cannot write to %s: erlmcp-admin will not find this node\n",
		              sup->cli->config.values.data_dir);
	return run_node(sup->cli, false);
}

/* Filter the logs of a multi-node cluster, which would flood the terminal, unless the user passed
 * --log-level. */
static bool should_filter_logs(const struct supervisor *sup)
{
	size_t levels = 0;

	for (size_t i = 0; i < sup->cli->n_options; i++)
		levels += strncmp(sup->cli->options[i], "--log-level", 11) == 0;
	return sup->cluster->n_nodes > 1 && levels == 1;
}

static void start_node(struct supervisor *sup, unsigned index)
{
	struct node_process *node = &sup->nodes[index];
	const pid_t self = getpid();
	int log_pipe[2] = {-1, -1};

	if (should_filter_logs(sup) && pipe2(log_pipe, O_CLOEXEC | O_NONBLOCK) != 0)
		log_pipe[0] = log_pipe[1] = -1;
	node->pid = fork();
	if (node->pid == 0)
		exit(node_process_main(sup, index, log_pipe[1], self));
	if (log_pipe[1] >= 0)
		(void)close(log_pipe[1]);
	node->log_fd = log_pipe[0];
	node->line_len = 0;
	node->restart_at_ms = INT64_MAX;
	if (node->pid > 0) {
		node->pidfd = (int)syscall(SYS_pidfd_open, node->pid, 0);
		return;
	}
	node->pid = 0;
	sup->stopping = true;
	sup->exit_code = EXIT_START;
}

/* --- Log forwarding -------------------------------------------------------------------------- */

static void flush_log_line(struct supervisor *sup, struct node_process *node)
{
	const char *shown;

	node->line[node->line_len] = '\0';
	node->line_len = 0;
	shown = log_filter_apply(&sup->log_filter, node->line);
	if (shown != NULL)
		(void)fprintf(stderr, "%s\n", shown);
}

static void read_node_log(struct supervisor *sup, struct node_process *node)
{
	char bytes[LINE_MAX];
	ssize_t n;

	while ((n = read(node->log_fd, bytes, sizeof bytes)) > 0) {
		for (ssize_t i = 0; i < n; i++) {
			if (bytes[i] != '\n')
				node->line[node->line_len++] = bytes[i];
			if (bytes[i] == '\n' || node->line_len == LINE_MAX - 1)
				flush_log_line(sup, node);
		}
	}
}

/* --- Node exit ------------------------------------------------------------------------------- */

static void reap_node(struct supervisor *sup, unsigned index)
{
	struct node_process *node = &sup->nodes[index];
	int status = 0;

	if (waitpid(node->pid, &status, 0) != node->pid)
		status = 0;
	if (node->log_fd >= 0) {
		read_node_log(sup, node);
		(void)close(node->log_fd);
	}
	(void)close(node->pidfd);
	if (!sup->stopping &&
	    (sup->cluster->n_nodes == 1 || (WIFEXITED(status) && WEXITSTATUS(status) != 0))) {
		sup->stopping = true;
		sup->exit_code = WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_START;
	}
	if (!sup->stopping) {
		(void)fprintf(stderr, "erlmcp: node %u exited (%s); restarting\n", index + 1,
		              WIFSIGNALED(status) ? strsignal(WTERMSIG(status)) : "Stopped");
		node->restart_at_ms = clock_ms(CLOCK_MONOTONIC) + RESTART_DELAY_MS;
	}
	node->pid = 0;
	node->log_fd = -1;
}

/* --- Main loop ------------------------------------------------------------------------------- */

/* Return the milliseconds until the next restart or deadline_ms, whichever is earlier, or -1 if
 * there is neither. */
static int poll_timeout_ms(const struct supervisor *sup, int64_t deadline_ms)
{
	int64_t next_ms = deadline_ms;

	for (unsigned i = 0; i < sup->cluster->n_nodes && !sup->stopping; i++) {
		if (sup->nodes[i].pid == 0 && sup->nodes[i].restart_at_ms < next_ms)
			next_ms = sup->nodes[i].restart_at_ms;
	}
	if (next_ms == INT64_MAX)
		return -1;
	return next_ms <= clock_ms(CLOCK_MONOTONIC) ? 0
	                                            : (int)(next_ms - clock_ms(CLOCK_MONOTONIC));
}

/* Wait for log output and node exits, and handle them. Pass -1 as liveness_fd to ignore the parent.
 * Returns false if the deadline has passed, the parent has closed the pipe or poll() fails. */
static bool poll_events(struct supervisor *sup, int liveness_fd, int64_t deadline_ms)
{
	struct pollfd fds[1 + 2 * LOCAL_NODES_MAX] = {{.fd = liveness_fd}};
	const unsigned n = sup->cluster->n_nodes;

	for (unsigned i = 0; i < n; i++) {
		fds[1 + i] = (struct pollfd){
		    .fd = sup->nodes[i].pid == 0 ? -1 : sup->nodes[i].pidfd, .events = POLLIN};
		fds[1 + n + i] = (struct pollfd){.fd = sup->nodes[i].log_fd, .events = POLLIN};
	}
	if (poll(fds, 1 + 2 * n, poll_timeout_ms(sup, deadline_ms)) < 0)
		return errno == EINTR;
	for (unsigned i = 0; i < n; i++) {
		if (fds[1 + n + i].revents != 0)
			read_node_log(sup, &sup->nodes[i]);
		if (fds[1 + i].revents != 0)
			reap_node(sup, i);
	}
	return fds[0].revents == 0 && clock_ms(CLOCK_MONOTONIC) < deadline_ms;
}

static void signal_all(const struct supervisor *sup, int signum)
{
	for (unsigned i = 0; i < sup->cluster->n_nodes; i++) {
		if (sup->nodes[i].pid != 0)
			(void)kill(sup->nodes[i].pid, signum);
	}
}

static bool any_node_running(const struct supervisor *sup)
{
	for (unsigned i = 0; i < sup->cluster->n_nodes; i++) {
		if (sup->nodes[i].pid != 0)
			return true;
	}
	return false;
}

static void stop_all_nodes(struct supervisor *sup)
{
	const int64_t drained_ms = clock_ms(CLOCK_MONOTONIC) + DRAIN_WAIT_MS;
	const int64_t deadline_ms = clock_ms(CLOCK_MONOTONIC) + STOP_TIMEOUT_MS;

	sup->stopping = true;
	signal_all(sup, SIGTERM);
	while (any_node_running(sup) && poll_events(sup, -1, drained_ms))
		;
	signal_all(sup, SIGTERM);
	while (any_node_running(sup) && poll_events(sup, -1, deadline_ms))
		;
	signal_all(sup, SIGKILL);
	while (any_node_running(sup) && poll_events(sup, -1, INT64_MAX))
		;
}

int supervisor_run(struct cli *c, const struct local_cluster *cluster, int liveness_fd)
{
	static struct supervisor sup;

	sup.cli = c;
	sup.cluster = cluster;
	for (unsigned i = 0; i < cluster->n_nodes; i++)
		sup.nodes[i].log_fd = -1;
	do {
		for (unsigned i = 0; i < cluster->n_nodes && !sup.stopping; i++) {
			if (sup.nodes[i].pid == 0 &&
			    sup.nodes[i].restart_at_ms <= clock_ms(CLOCK_MONOTONIC))
				start_node(&sup, i);
		}
	} while (!sup.stopping && poll_events(&sup, liveness_fd, INT64_MAX));
	stop_all_nodes(&sup);
	return sup.exit_code;
}
