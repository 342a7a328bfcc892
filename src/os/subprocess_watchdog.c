#include "os/subprocess_watchdog.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

struct child_guard {
	pid_t pid;
	int life; /* write end of the pipe; the kernel closes it when this process exits */
};

struct said {
	enum { LIVES, WATCH, WATCH_CLOSELY, RELEASE } what;
	pid_t group;
};

struct groups {
	struct said all[CHILD_GUARD_MAX];
	size_t n;
	size_t close; /* number of OP_ADD_KILL_ON_STALL entries */
};

static void forget(struct groups *g, size_t i)
{
	g->close -= g->all[i].what == WATCH_CLOSELY;
	g->all[i] = g->all[--g->n];
}

static void take(struct groups *g, struct said said)
{
	if (said.what == RELEASE) {
		for (size_t i = 0; i < g->n; i++) {
			if (g->all[i].group == said.group) {
				forget(g, i);
				return;
			}
		}
	} else if (said.what != LIVES && g->n < CHILD_GUARD_MAX) {
		g->all[g->n++] = said;
		g->close += said.what == WATCH_CLOSELY;
	}
}

static void end(struct groups *g, bool all)
{
	for (size_t i = g->n; i > 0; i--) {
		if (!all && g->all[i - 1].what != WATCH_CLOSELY)
			continue;
		(void)kill(-g->all[i - 1].group, SIGKILL);
		forget(g, i - 1);
	}
}

/* Wait for and handle one message from the parent, or a stall timeout. Returns false once the
 * parent has exited or closed the pipe. */
static bool hear(struct groups *g)
{
	struct pollfd life = {.fd = 0, .events = POLLIN};
	const int ready = poll(&life, 1, g->close > 0 ? CHILD_GUARD_PATIENCE_MS : -1);
	struct said said;
	ssize_t got;

	if (ready == 0)
		end(g, false);
	if (ready <= 0)
		return true;
	got = read(0, &said, sizeof said);
	if (got == (ssize_t)sizeof said)
		take(g, said);
	return got == (ssize_t)sizeof said || (got < 0 && errno == EINTR);
}

/* Run the watchdog process; never returns. It is forked from a multithreaded process, so it may
 * call only async-signal-safe functions (see signal-safety(7)). */
static void watch(int life)
{
	static struct groups groups;
	sigset_t all;

	/* Signals that a terminal or supervisor sends to the node must not stop the watchdog. */
	(void)setsid();
	(void)sigfillset(&all);
	(void)sigprocmask(SIG_SETMASK, &all, NULL);
	(void)prctl(PR_SET_NAME, "erlmcp-guard");
	/* Close inherited descriptors so that the parent's files are not held open. */
	if (dup2(life, 0) != 0 || close_range(1, ~0U, 0) != 0)
		_exit(1);
	while (hear(&groups))
		;
	end(&groups, true);
	_exit(0);
}

enum status child_guard_open(struct child_guard **ret)
{
	struct child_guard *g = calloc(1, sizeof *g);
	int ends[2];

	if (g == NULL || pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) {
		free(g);
		return ST_NOMEM;
	}
	(void)fcntl(ends[0], F_SETFL, 0); /* only the write end must be non-blocking */
	g->pid = fork();
	if (g->pid == 0)
		watch(ends[0]);
	(void)close(ends[0]);
	g->life = ends[1];
	if (g->pid < 0) {
		(void)close(g->life);
		free(g);
		return ST_NOMEM;
	}
	*ret = g;
	return ST_OK;
}

void child_guard_close(struct child_guard *g)
{
	if (g == NULL)
		return;
	(void)close(g->life);
	(void)waitpid(g->pid, NULL, 0);
	free(g);
}

/* Send a message to the watchdog. The write is atomic because it is smaller than PIPE_BUF. */
static void tell(const struct child_guard *g, struct said said)
{
	if (g != NULL)
		(void)!write(g->life, &said, sizeof said);
}

void child_guard_watch(struct child_guard *g, pid_t group, bool only_with_us)
{
	tell(g, (struct said){only_with_us ? WATCH_CLOSELY : WATCH, group});
}

void child_guard_release(struct child_guard *g, pid_t group)
{
	tell(g, (struct said){RELEASE, group});
}

void child_guard_live(struct child_guard *g)
{
	tell(g, (struct said){LIVES, 0});
}
