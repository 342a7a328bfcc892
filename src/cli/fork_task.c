#include "cli/fork_task.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
	ASIDE_MAX = 64,
	READ_BYTES = 65536
}; /* enough tasks to resolve and probe 16 members */

/* Redirect the child's standard streams to /dev/null. A child blocked on a disk may never exit, and
 * must not keep readers of the parent's output from seeing EOF. */
static void leave_terminal(void)
{
	const int fd = open("/dev/null", O_RDWR | O_CLOEXEC);

	for (int i = STDIN_FILENO; fd >= 0 && i <= STDERR_FILENO; i++)
		(void)dup2(fd, i);
}

bool aside_begin(struct aside *a, void (*work)(void *arg, int fd), void *arg)
{
	int ends[2];

	*a = (struct aside){.fd = -1};
	buf_init(&a->out, ASIDE_BYTES_MAX);
	if (pipe(ends) != 0)
		return false;
	a->pid = fork();
	if (a->pid == 0) {
		(void)prctl(PR_SET_PDEATHSIG, SIGKILL);
		(void)close(ends[0]);
		leave_terminal();
		work(arg, ends[1]);
		_exit(0);
	}
	(void)close(ends[1]);
	if (a->pid > 0) {
		a->fd = ends[0];
		return true;
	}
	a->pid = 0;
	(void)close(ends[0]);
	return false;
}

static void take(struct aside *a)
{
	uint8_t *room = buf_extend(&a->out, READ_BYTES);
	const ssize_t n = room == NULL ? 0 : read(a->fd, room, READ_BYTES);

	a->out.len -= room == NULL ? 0 : READ_BYTES - (size_t)(n > 0 ? n : 0);
	if (n > 0 || (n < 0 && errno == EINTR))
		return;
	(void)close(a->fd);
	a->fd = -1;
}

void aside_wait(struct aside *all, size_t n, int wait_ms)
{
	struct pollfd fds[ASIDE_MAX];
	size_t which[ASIDE_MAX];
	nfds_t open = 0;

	for (size_t i = 0; i < n && open < ASIDE_MAX; i++) {
		if (all[i].fd < 0)
			continue;
		which[open] = i;
		fds[open++] = (struct pollfd){.fd = all[i].fd, .events = POLLIN};
	}
	if (poll(fds, open, wait_ms) <= 0)
		return;
	for (nfds_t i = 0; i < open; i++) {
		if (fds[i].revents != 0)
			take(&all[which[i]]);
	}
}

/* Reap with WNOHANG, because a child in uninterruptible disk sleep cannot be killed. */
void aside_end(struct aside *a)
{
	if (a->fd >= 0)
		(void)close(a->fd);
	if (a->pid > 0) {
		(void)kill(a->pid, SIGKILL);
		(void)waitpid(a->pid, NULL, WNOHANG);
	}
	a->fd = -1;
	a->pid = 0;
	buf_close(&a->out);
}

int64_t aside_now_ms(void)
{
	struct timespec t;

	(void)clock_gettime(CLOCK_MONOTONIC, &t);
	return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}
