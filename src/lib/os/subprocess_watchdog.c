#include "lib/os/subprocess_watchdog.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/alloc.h"

struct subprocess_watchdog {
	pid_t pid;
	int pipe_fd; /* write end of the pipe; the kernel closes it when this process exits */
};

struct watchdog_message {
	enum { OP_HEARTBEAT, OP_ADD, OP_ADD_KILL_ON_STALL, OP_REMOVE } op;
	pid_t group;
};

struct group_table {
	struct watchdog_message entries[SUBPROCESS_WATCHDOG_GROUPS_MAX];
	size_t n;
	size_t n_kill_on_stall; /* number of OP_ADD_KILL_ON_STALL entries */
};

static void remove_group(struct group_table *g, size_t i)
{
	g->n_kill_on_stall -= g->entries[i].op == OP_ADD_KILL_ON_STALL;
	g->entries[i] = g->entries[--g->n];
}

static void handle_message(struct group_table *g, struct watchdog_message msg)
{
	if (msg.op == OP_REMOVE) {
		for (size_t i = 0; i < g->n; i++) {
			if (g->entries[i].group == msg.group) {
				remove_group(g, i);
				return;
			}
		}
	} else if (msg.op != OP_HEARTBEAT && g->n < SUBPROCESS_WATCHDOG_GROUPS_MAX) {
		g->entries[g->n++] = msg;
		g->n_kill_on_stall += msg.op == OP_ADD_KILL_ON_STALL;
	}
}

static void kill_groups(struct group_table *g, bool all)
{
	for (size_t i = g->n; i > 0; i--) {
		if (!all && g->entries[i - 1].op != OP_ADD_KILL_ON_STALL)
			continue;
		(void)kill(-g->entries[i - 1].group, SIGKILL);
		remove_group(g, i - 1);
	}
}

/* Wait for and handle one message from the parent, or a stall timeout. Returns false once the
 * parent has exited or closed the pipe. */
static bool poll_parent(struct group_table *g)
{
	struct pollfd pfd = {.fd = 0, .events = POLLIN};
	const int ready = poll(&pfd, 1, g->n_kill_on_stall > 0 ? SUBPROCESS_WATCHDOG_STALL_MS : -1);
	struct watchdog_message msg;
	ssize_t nread;

	if (ready == 0)
		kill_groups(g, false);
	if (ready <= 0)
		return true;
	nread = read(0, &msg, sizeof msg);
	if (nread == (ssize_t)sizeof msg)
		handle_message(g, msg);
	return nread == (ssize_t)sizeof msg || (nread < 0 && errno == EINTR);
}

/* Run the watchdog process; never returns. It is forked from a multithreaded process, so it may
 * call only async-signal-safe functions (see signal-safety(7)). */
static void watchdog_main(int pipe_fd)
{
	static struct group_table groups;
	sigset_t all;

	/* Signals that a terminal or supervisor sends to the node must not stop the watchdog. */
	(void)setsid();
	(void)sigfillset(&all);
	(void)sigprocmask(SIG_SETMASK, &all, NULL);
	(void)prctl(PR_SET_NAME, "erlmcp-guard");
	/* Close inherited descriptors so that the parent's files are not held open. */
	if (dup2(pipe_fd, 0) != 0 || close_range(1, ~0U, 0) != 0)
		_exit(1);
	while (poll_parent(&groups))
		;
	kill_groups(&groups, true);
	_exit(0);
}

enum status subprocess_watchdog_open(struct subprocess_watchdog **ret)
{
	struct subprocess_watchdog *g = xcalloc(1, sizeof *g);
	int fds[2];

	if (pipe2(fds, O_CLOEXEC | O_NONBLOCK) != 0) {
		free(g);
		return ST_NOMEM;
	}
	(void)fcntl(fds[0], F_SETFL, 0); /* only the write end must be non-blocking */
	g->pid = fork();
	if (g->pid == 0)
		watchdog_main(fds[0]);
	(void)close(fds[0]);
	g->pipe_fd = fds[1];
	if (g->pid < 0) {
		(void)close(g->pipe_fd);
		free(g);
		return ST_NOMEM;
	}
	*ret = g;
	return ST_OK;
}

void subprocess_watchdog_close(struct subprocess_watchdog *watchdog)
{
	if (watchdog == NULL)
		return;
	(void)close(watchdog->pipe_fd);
	(void)waitpid(watchdog->pid, NULL, 0);
	free(watchdog);
}

/* Send a message to the watchdog. The write is atomic because it is smaller than PIPE_BUF. */
static void send_message(const struct subprocess_watchdog *watchdog, struct watchdog_message msg)
{
	if (watchdog != NULL)
		(void)!write(watchdog->pipe_fd, &msg, sizeof msg);
}

void subprocess_watchdog_add(struct subprocess_watchdog *watchdog, pid_t group, bool kill_on_stall)
{
	send_message(watchdog, (struct watchdog_message){
	                           kill_on_stall ? OP_ADD_KILL_ON_STALL : OP_ADD, group});
}

void subprocess_watchdog_remove(struct subprocess_watchdog *watchdog, pid_t group)
{
	send_message(watchdog, (struct watchdog_message){OP_REMOVE, group});
}

void subprocess_watchdog_heartbeat(struct subprocess_watchdog *watchdog)
{
	send_message(watchdog, (struct watchdog_message){OP_HEARTBEAT, 0});
}
