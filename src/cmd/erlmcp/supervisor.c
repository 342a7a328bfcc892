#include "cmd/erlmcp/supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "cli/cli.h"
#include "cmd/erlmcp/local_cluster.h"
#include "cmd/erlmcp/local_config.h"
#include "cmd/erlmcp/log_filter.h"
#include "cmd/erlmcp/main.h"
#include "node/node.h"

enum {
	STOP_MS = 5000,  /* short, because no node remains to take over leadership */
	AGAIN_MS = 1000, /* gives the other nodes time to detect the failure */
	LINE_MAX = 4096, /* longer log lines are split */
};

struct life {
	pid_t pid; /* 0 if not running */
	int pidfd;
	int log; /* pipe from the node's log, or -1 if it logs directly to stderr */
	size_t len;
	char line[LINE_MAX]; /* incomplete log line read so far */
	int64_t again_ms;    /* monotonic time of the next start */
};

struct guard {
	struct cli *c;
	const struct own_node *n;
	struct news news;
	struct life lives[OWN_NODES_MAX];
	bool over; /* all nodes are being stopped; do not restart any */
	int code;
};

static int64_t now_ms(void)
{
	struct timespec now;

	(void)clock_gettime(CLOCK_MONOTONIC, &now);
	return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* --- Starting a node ------------------------------------------------------------------------- */

/* Entry point of a forked node. Redirects stdout to stderr, where MCP clients collect logs. */
static int live(const struct guard *g, unsigned number, int log, pid_t guard)
{
	const int null = open("/dev/null", O_RDONLY | O_CLOEXEC);

	if (null < 0 || dup2(null, STDIN_FILENO) < 0 ||
	    (log >= 0 && dup2(log, STDERR_FILENO) < 0) || dup2(STDERR_FILENO, STDOUT_FILENO) < 0 ||
	    prctl(PR_SET_PDEATHSIG, SIGTERM) != 0 || getppid() != guard)
		return EXIT_START;
	if (number > 0) {
		config_close(&g->c->config);
		own_settings_turn(g->n, number);
		if (cli_load(g->c, CLI_RUN) != CLI_OK)
			return EXIT_START;
	}
	g->c->config.values.local = true;
	g->c->config.values.default_state = g->n->state;
	return run_node(g->c, false);
}

/* Filter the logs of a multi-node cluster, which would flood the terminal, unless the user passed
 * --log-level. */
static bool is_filtered(const struct guard *g)
{
	size_t levels = 0;

	for (size_t i = 0; i < g->c->n_options; i++)
		levels += strncmp(g->c->options[i], "--log-level", 11) == 0;
	return g->n->nodes > 1 && levels == 1;
}

static void start(struct guard *g, unsigned number)
{
	struct life *l = &g->lives[number];
	const pid_t self = getpid();
	int log[2] = {-1, -1};

	if (is_filtered(g) && pipe2(log, O_CLOEXEC | O_NONBLOCK) != 0)
		log[0] = log[1] = -1;
	l->pid = fork();
	if (l->pid == 0)
		exit(live(g, number, log[1], self));
	if (log[1] >= 0)
		(void)close(log[1]);
	l->log = log[0];
	l->len = 0;
	l->again_ms = INT64_MAX;
	if (l->pid > 0) {
		l->pidfd = (int)syscall(SYS_pidfd_open, l->pid, 0);
		return;
	}
	l->pid = 0;
	g->over = true;
	g->code = EXIT_START;
}

/* --- Log forwarding -------------------------------------------------------------------------- */

static void tell(struct guard *g, struct life *l)
{
	l->line[l->len] = '\0';
	l->len = 0;
	if (news_is(&g->news, l->line))
		(void)fprintf(stderr, "%s\n", l->line);
}

static void listen_to(struct guard *g, struct life *l)
{
	char bytes[LINE_MAX];
	ssize_t n;

	while ((n = read(l->log, bytes, sizeof bytes)) > 0) {
		for (ssize_t i = 0; i < n; i++) {
			if (bytes[i] != '\n')
				l->line[l->len++] = bytes[i];
			if (bytes[i] == '\n' || l->len == LINE_MAX - 1)
				tell(g, l);
		}
	}
}

/* --- Node exit ------------------------------------------------------------------------------- */

static void bury(struct guard *g, unsigned number)
{
	struct life *l = &g->lives[number];
	int status = 0;

	if (waitpid(l->pid, &status, 0) != l->pid)
		status = 0;
	if (l->log >= 0) {
		listen_to(g, l);
		(void)close(l->log);
	}
	(void)close(l->pidfd);
	if (!g->over && (g->n->nodes == 1 || (WIFEXITED(status) && WEXITSTATUS(status) != 0))) {
		g->over = true;
		g->code = WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_START;
	}
	if (!g->over) {
		(void)fprintf(stderr, "erlmcp: node %u ended (%s); it starts again\n", number + 1,
		              WIFSIGNALED(status) ? strsignal(WTERMSIG(status)) : "Stopped");
		l->again_ms = now_ms() + AGAIN_MS;
	}
	l->pid = 0;
	l->log = -1;
}

/* --- Main loop ------------------------------------------------------------------------------- */

/* Return the milliseconds until the next restart or deadline_ms, whichever is earlier, or -1 if
 * there is neither. */
static int patience(const struct guard *g, int64_t end_ms)
{
	int64_t next_ms = end_ms;

	for (unsigned i = 0; i < g->n->nodes && !g->over; i++) {
		if (g->lives[i].pid == 0 && g->lives[i].again_ms < next_ms)
			next_ms = g->lives[i].again_ms;
	}
	if (next_ms == INT64_MAX)
		return -1;
	return next_ms <= now_ms() ? 0 : (int)(next_ms - now_ms());
}

/* Wait for log output and node exits, and handle them. Pass -1 as liveness_fd to ignore the parent.
 * Returns false if the deadline has passed, the parent has closed the pipe or poll() fails. */
static bool turn(struct guard *g, int life, int64_t end_ms)
{
	struct pollfd files[1 + 2 * OWN_NODES_MAX] = {{.fd = life}};
	const unsigned n = g->n->nodes;

	for (unsigned i = 0; i < n; i++) {
		files[1 + i] = (struct pollfd){.fd = g->lives[i].pid == 0 ? -1 : g->lives[i].pidfd,
		                               .events = POLLIN};
		files[1 + n + i] = (struct pollfd){.fd = g->lives[i].log, .events = POLLIN};
	}
	if (poll(files, 1 + 2 * n, patience(g, end_ms)) < 0)
		return errno == EINTR;
	for (unsigned i = 0; i < n; i++) {
		if (files[1 + n + i].revents != 0)
			listen_to(g, &g->lives[i]);
		if (files[1 + i].revents != 0)
			bury(g, i);
	}
	return files[0].revents == 0 && now_ms() < end_ms;
}

static void signal_all(const struct guard *g, int number)
{
	for (unsigned i = 0; i < g->n->nodes; i++) {
		if (g->lives[i].pid != 0)
			(void)kill(g->lives[i].pid, number);
	}
}

static bool any_lives(const struct guard *g)
{
	for (unsigned i = 0; i < g->n->nodes; i++) {
		if (g->lives[i].pid != 0)
			return true;
	}
	return false;
}

static void end_all(struct guard *g)
{
	const int64_t end_ms = now_ms() + STOP_MS;

	g->over = true;
	signal_all(g, SIGTERM);
	while (any_lives(g) && turn(g, -1, end_ms))
		;
	signal_all(g, SIGKILL);
	while (any_lives(g) && turn(g, -1, INT64_MAX))
		;
}

int own_guard_run(struct cli *c, const struct own_node *n, int life)
{
	static struct guard g;

	g.c = c;
	g.n = n;
	for (unsigned i = 0; i < n->nodes; i++)
		g.lives[i].log = -1;
	do {
		for (unsigned i = 0; i < n->nodes && !g.over; i++) {
			if (g.lives[i].pid == 0 && g.lives[i].again_ms <= now_ms())
				start(&g, i);
		}
	} while (!g.over && turn(&g, life, INT64_MAX));
	end_all(&g);
	return g.code;
}
