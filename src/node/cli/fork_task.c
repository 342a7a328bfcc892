#include "node/cli/fork_task.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "lib/os/clock.h"

enum { TASKS_MAX = 64, READ_BYTES = 65536 }; /* enough tasks to resolve and probe 16 members */

/* Redirect the child's standard streams to /dev/null. A child blocked on a disk may never exit, and
 * must not keep readers of the parent's output from seeing EOF. */
static void detach_stdio(void)
{
	const int fd = open("/dev/null", O_RDWR | O_CLOEXEC);

	for (int i = STDIN_FILENO; fd >= 0 && i <= STDERR_FILENO; i++)
		(void)dup2(fd, i);
}

bool fork_task_start(struct fork_task *task, void (*work)(void *arg, int fd), void *arg)
{
	int pipe_fds[2];

	*task = (struct fork_task){.fd = -1};
	buf_init(&task->out, FORK_TASK_OUTPUT_MAX);
	if (pipe(pipe_fds) != 0)
		return false;
	task->pid = fork();
	if (task->pid == 0) {
		(void)prctl(PR_SET_PDEATHSIG, SIGKILL);
		(void)close(pipe_fds[0]);
		detach_stdio();
		work(arg, pipe_fds[1]);
		_exit(0);
	}
	(void)close(pipe_fds[1]);
	if (task->pid > 0) {
		task->fd = pipe_fds[0];
		return true;
	}
	task->pid = 0;
	(void)close(pipe_fds[0]);
	return false;
}

static void read_output(struct fork_task *task)
{
	uint8_t *dst = buf_extend(&task->out, READ_BYTES);
	const ssize_t n = dst == NULL ? 0 : read(task->fd, dst, READ_BYTES);

	if (dst != NULL)
		task->out.len -= READ_BYTES - (size_t)(n > 0 ? n : 0);
	if (n > 0 || (n < 0 && errno == EINTR))
		return;
	(void)close(task->fd);
	task->fd = -1;
}

void fork_task_wait(struct fork_task *tasks, size_t n, int timeout_ms)
{
	struct pollfd fds[TASKS_MAX];
	size_t task_index[TASKS_MAX];
	nfds_t n_fds = 0;

	for (size_t i = 0; i < n && n_fds < TASKS_MAX; i++) {
		if (tasks[i].fd < 0)
			continue;
		task_index[n_fds] = i;
		fds[n_fds++] = (struct pollfd){.fd = tasks[i].fd, .events = POLLIN};
	}
	if (poll(fds, n_fds, timeout_ms) <= 0)
		return;
	for (nfds_t i = 0; i < n_fds; i++) {
		if (fds[i].revents != 0)
			read_output(&tasks[task_index[i]]);
	}
}

/* Reap with WNOHANG, because a child in uninterruptible disk sleep cannot be killed. */
void fork_task_close(struct fork_task *task)
{
	if (task->fd >= 0)
		(void)close(task->fd);
	if (task->pid > 0) {
		(void)kill(task->pid, SIGKILL);
		(void)waitpid(task->pid, NULL, WNOHANG);
	}
	task->fd = -1;
	task->pid = 0;
	buf_close(&task->out);
}

struct marked_work {
	void (*work)(void *arg, int fd);
	void *arg;
};

/* The pipe also closes if the child is killed, so only a final NUL shows that work() returned. */
static void work_and_mark_end(void *arg, int fd)
{
	const struct marked_work *marked = arg;

	marked->work(marked->arg, fd);
	(void)!write(fd, "", 1);
}

bool fork_task_run(struct fork_task *task, void (*work)(void *arg, int fd), void *arg,
                   int64_t timeout_ms)
{
	const int64_t deadline_ms = clock_ms(CLOCK_MONOTONIC) + timeout_ms;

	if (!fork_task_start(task, work_and_mark_end, &(struct marked_work){work, arg}))
		return false;
	for (int64_t now_ms; task->fd >= 0 && (now_ms = clock_ms(CLOCK_MONOTONIC)) < deadline_ms;)
		fork_task_wait(task, 1, (int)(deadline_ms - now_ms));
	if (task->out.len == 0 || task->out.base[task->out.len - 1] != '\0')
		return false;
	task->out.len--;
	return true;
}
