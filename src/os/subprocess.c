#include "os/subprocess.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#include "base/buf.h"
#include "base/queue.h"
#include "os/subprocess_watchdog.h"

enum { FILES = 3, READ_BYTES = 64 * 1024 };

struct child {
	struct child_ops ops;
	struct child_config config;
	pid_t pid;
	uv_pipe_t files[FILES]; /* our ends of the child's stdin, stdout and stderr */
	uv_poll_t exit;         /* polls pidfd */
	int exit_fd;
	uv_timer_t timer;      /* run timeout, stop grace period or linger time */
	unsigned open_handles; /* the struct is freed when this reaches 0 */
	unsigned talking;      /* output pipes that have not reached EOF */
	bool gone;             /* the process has exited and been reaped */
	bool told;             /* no more callbacks: exit reported, or canceled */
	bool leaving;          /* stopping gracefully; SIGTERM not yet sent */
	struct child_end end;
	struct buf output;
	struct buf line;
	char chunk[READ_BYTES];
};

struct said {
	uv_write_t write;
	char bytes[];
};

/* --- Termination ----------------------------------------------------------------------------- */

static void on_closed(uv_handle_t *handle)
{
	struct child *c = handle->data;

	if (--c->open_handles > 0)
		return;
	if (c->exit_fd >= 0)
		close(c->exit_fd);
	buf_close(&c->output);
	buf_close(&c->line);
	free(c);
}

static void shut(void *handle)
{
	if (!uv_is_closing(handle))
		uv_close(handle, on_closed);
}

static void close_all(struct child *c)
{
	for (size_t i = 0; i < FILES; i++)
		shut(&c->files[i]);
	shut(&c->exit);
	shut(&c->timer);
}

/* Kill the child's process group. This is safe until the child is reaped, as its PID cannot be
 * reused before then. */
static void kill_group(const struct child *c)
{
	if (!c->gone)
		(void)kill(-c->pid, SIGKILL);
}

static void finish(struct child *c)
{
	if (!c->told) {
		c->told = true;
		c->end.output = c->output.base;
		c->end.len = c->output.len;
		c->ops.ended(c->ops.arg, &c->end);
	}
	close_all(c);
}

static void on_time(uv_timer_t *timer);

static void on_gone(uv_poll_t *poll, int status, int events)
{
	struct child *c = poll->data;
	siginfo_t how = {.si_code = 0};

	(void)status;
	(void)events;
	/* Use WNOWAIT so that leftover descendants are killed before the PID can be reused. */
	if (waitid(P_PID, (id_t)c->pid, &how, WEXITED | WNOWAIT | WNOHANG) != 0 || how.si_pid == 0)
		return;
	kill_group(c);
	child_guard_release(c->config.guard, c->pid);
	(void)waitpid(c->pid, NULL, 0);
	c->gone = true;
	if (c->end.why == CHILD_EXITED) {
		c->end.why = how.si_code == CLD_EXITED ? CHILD_EXITED : CHILD_SIGNALLED;
		c->end.code = how.si_status;
	}
	shut(&c->exit);
	if (c->talking == 0 || c->told)
		finish(c);
	else
		(void)uv_timer_start(&c->timer, on_time, CHILD_LINGER_MS, 0);
}

static void cut_short(struct child *c, enum child_why why)
{
	if (c->end.why == CHILD_EXITED && !c->gone)
		c->end.why = why;
	kill_group(c);
}

static void on_time(uv_timer_t *timer)
{
	struct child *c = timer->data;

	if (c->gone) {
		finish(c);
	} else if (c->leaving) {
		c->leaving = false;
		(void)kill(-c->pid, SIGTERM);
		(void)uv_timer_start(timer, on_time, CHILD_LEAVE_MS, 0);
	} else {
		cut_short(c, CHILD_LATE);
	}
}

/* --- Input and output ------------------------------------------------------------------------ */

static void tell_line(struct child *c)
{
	const char *line = buf_text(&c->line);

	if (c->ops.line != NULL && !c->told && line != NULL)
		c->ops.line(c->ops.arg, line, c->line.len);
	buf_reset(&c->line);
}

static void take_lines(struct child *c, const char *bytes, size_t len)
{
	for (size_t i = 0; i < len; i++) {
		if (bytes[i] != '\n')
			buf_u8(&c->line, (uint8_t)bytes[i]);
		if (bytes[i] == '\n' || c->line.len == CHILD_LINE_MAX)
			tell_line(c);
	}
}

static void tell_said(struct child *c)
{
	const char *line = buf_text(&c->output);

	if (!c->told && line != NULL)
		c->ops.said(c->ops.arg, line, c->output.len);
	/* Free the buffer so that one long line does not pin memory for the child's lifetime. */
	buf_close(&c->output);
	buf_init(&c->output, c->config.output_max);
}

static void take_output(struct child *c, const char *bytes, size_t len)
{
	const char *end;

	while (c->config.lines && (end = memchr(bytes, '\n', len)) != NULL &&
	       (size_t)(end - bytes) <= c->config.output_max - c->output.len) {
		buf_bytes(&c->output, bytes, (size_t)(end - bytes));
		tell_said(c);
		len -= (size_t)(end + 1 - bytes);
		bytes = end + 1;
	}
	if (len > c->config.output_max - c->output.len) {
		cut_short(c, CHILD_TALKATIVE);
		return;
	}
	buf_bytes(&c->output, bytes, len);
}

static void on_buffer(uv_handle_t *handle, size_t size, uv_buf_t *ret)
{
	struct child *c = handle->data;

	(void)size;
	*ret = uv_buf_init(c->chunk, sizeof c->chunk);
}

static void on_read(uv_stream_t *file, ssize_t n, const uv_buf_t *bytes)
{
	struct child *c = file->data;
	const bool is_error = file == (uv_stream_t *)&c->files[STDERR_FILENO];

	if (n > 0 && is_error)
		take_lines(c, bytes->base, (size_t)n);
	else if (n > 0)
		take_output(c, bytes->base, (size_t)n);
	if (n >= 0)
		return;
	if (is_error && c->line.len > 0)
		tell_line(c);
	if (!is_error && c->config.lines && c->output.len > 0)
		tell_said(c);
	shut(file);
	if (--c->talking == 0 && c->gone)
		finish(c);
}

static void on_written(uv_write_t *write, int status)
{
	struct child *c = write->data;

	(void)status; /* a child is not required to read its input */
	if (!c->config.talks)
		shut(&c->files[STDIN_FILENO]);
	free(CONTAINER_OF(write, struct said, write));
}

void child_say(struct child *c, const void *input, size_t len)
{
	uv_stream_t *in = (uv_stream_t *)&c->files[STDIN_FILENO];
	struct said *s;
	uv_buf_t bytes;

	if (uv_is_closing((uv_handle_t *)in) ||
	    uv_stream_get_write_queue_size(in) + len > CHILD_INPUT_MAX)
		return;
	s = malloc(sizeof *s + len);
	if (s == NULL)
		return;
	memcpy(s->bytes, input, len);
	s->write.data = c;
	bytes = uv_buf_init(s->bytes, (unsigned)len);
	if (uv_write(&s->write, in, &bytes, 1, on_written) != 0)
		free(s);
}

void child_pause(struct child *c, bool pause)
{
	for (int i = STDOUT_FILENO; i < FILES; i++) {
		uv_stream_t *file = (uv_stream_t *)&c->files[i];

		if (uv_is_closing((uv_handle_t *)file))
			continue;
		if (pause)
			(void)uv_read_stop(file);
		else
			(void)uv_read_start(file, on_buffer, on_read);
	}
}

void child_drop(struct child *c)
{
	c->told = true;
	kill_group(c);
	if (c->gone)
		close_all(c);
}

void child_leave(struct child *c)
{
	c->told = c->leaving = true;
	shut(&c->files[STDIN_FILENO]);
	if (c->gone)
		close_all(c);
	else
		(void)uv_timer_start(&c->timer, on_time, CHILD_LEAVE_MS, 0);
}

/* --- Spawning -------------------------------------------------------------------------------- */

static enum status status_of(int error)
{
	switch (error) {
	case 0:
		return ST_OK;
	case ENOENT:
		return ST_NOT_FOUND;
	case EACCES:
	case EPERM:
	case ENOEXEC:
		return ST_REFUSED;
	case ENOMEM:
	case EAGAIN:
		return ST_NOMEM;
	default:
		return ST_IO;
	}
}

/* Returns true if this process has no controlling terminal afterwards. Its standard files and
 * Ctrl-C keep working. A session leader stays attached, because it would hang up the session. */
static bool detach_from_terminal(void)
{
	const int fd = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	bool detached;

	if (fd < 0)
		return errno == ENXIO;
	detached = getsid(0) != getpid() && ioctl(fd, TIOCNOTTY) == 0;
	(void)close(fd);
	return detached;
}

/* With autogroup scheduling, each session gets an equal share of the CPU regardless of nice values
 * (sched(7)), so a few dozen busy children in their own sessions starve the Raft thread. A child
 * gets a new session only if that is the only way to keep it off the terminal. */
static short spawn_flags(void)
{
	return (short)(POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK |
	               (detach_from_terminal() ? POSIX_SPAWN_SETPGROUP : POSIX_SPAWN_SETSID));
}

/* Spawn the child with child_fds as descriptors 0 to 2, all others closed, and default signal
 * handling. Returns 0 or an errno value. */
static int spawn(const struct child_config *config, const int theirs[FILES], pid_t *ret)
{
	posix_spawn_file_actions_t files;
	posix_spawnattr_t how;
	sigset_t signals;
	int error;

	if (posix_spawn_file_actions_init(&files) != 0)
		return ENOMEM;
	if (posix_spawnattr_init(&how) != 0) {
		(void)posix_spawn_file_actions_destroy(&files);
		return ENOMEM;
	}
	(void)sigfillset(&signals);
	(void)posix_spawnattr_setsigdefault(&how, &signals);
	(void)sigemptyset(&signals);
	(void)posix_spawnattr_setsigmask(&how, &signals);
	(void)posix_spawnattr_setflags(&how, spawn_flags());
	error = config->dir == NULL ? 0 : posix_spawn_file_actions_addchdir_np(&files, config->dir);
	for (int i = 0; error == 0 && i < FILES; i++)
		error = posix_spawn_file_actions_adddup2(&files, theirs[i], i);
	if (error == 0)
		error = posix_spawn_file_actions_addclosefrom_np(&files, FILES);
	if (error == 0)
		error = posix_spawnp(ret, config->argv[0], &files, &how, config->argv, config->env);
	(void)posix_spawnattr_destroy(&how);
	(void)posix_spawn_file_actions_destroy(&files);
	return error;
}

/* Make the OOM killer prefer the child to this process, on which other clients and nodes depend. */
static void be_killed_first(pid_t pid)
{
	static const char score[] = "500";
	char path[64];
	int fd;

	(void)snprintf(path, sizeof path, "/proc/%ld/oom_score_adj", (long)pid);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	(void)!write(fd, score, sizeof score - 1);
	(void)close(fd);
}

/* Set the child's resource limits and priority. Memory is limited with RLIMIT_DATA rather than
 * RLIMIT_AS because Node.js reserves terabytes of address space that it never uses. */
static void limit(const struct child *c)
{
	const struct rlimit memory = {c->config.memory, c->config.memory};
	const struct rlimit core = {0, 0};

	(void)prlimit(c->pid, RLIMIT_CORE, &core, NULL);
	if (c->config.memory > 0)
		(void)prlimit(c->pid, RLIMIT_DATA, &memory, NULL);
	be_killed_first(c->pid);
	/* Heartbeats must not wait for CPU-heavy startups. PRIO_PGRP includes any threads and
	 * processes that the child has already created. */
	(void)setpriority(PRIO_PGRP, (id_t)c->pid, getpriority(PRIO_PROCESS, 0) + CHILD_NICE);
}

/* Create the pipes for the child's standard streams. Descriptors 0 to 2 are already open in this
 * process, so no pipe gets one of those numbers. */
static bool open_pipes(int ours[FILES], int theirs[FILES])
{
	for (int i = 0; i < FILES; i++)
		ours[i] = theirs[i] = -1;
	for (int i = 0; i < FILES; i++) {
		int ends[2];

		if (pipe2(ends, O_CLOEXEC) != 0)
			return false;
		ours[i] = ends[i == STDIN_FILENO];
		theirs[i] = ends[i != STDIN_FILENO];
	}
	return true;
}

static void close_files(const int files[FILES])
{
	for (int i = 0; i < FILES; i++) {
		if (files[i] >= 0)
			close(files[i]);
	}
}

/* Register the child's pipes, pidfd and timer with the loop. The libuv calls cannot fail for these
 * descriptor types. */
static void adopt(struct child *c, struct uv_loop_s *loop, const int ours[FILES])
{
	for (int i = 0; i < FILES; i++) {
		(void)uv_pipe_init(loop, &c->files[i], 0);
		(void)uv_pipe_open(&c->files[i], ours[i]);
		c->files[i].data = c;
	}
	(void)uv_poll_init(loop, &c->exit, c->exit_fd);
	(void)uv_timer_init(loop, &c->timer);
	c->exit.data = c;
	c->timer.data = c;
	c->open_handles = FILES + 2;
	c->talking = 2;
	(void)uv_poll_start(&c->exit, UV_READABLE, on_gone);
	(void)uv_read_start((uv_stream_t *)&c->files[STDOUT_FILENO], on_buffer, on_read);
	(void)uv_read_start((uv_stream_t *)&c->files[STDERR_FILENO], on_buffer, on_read);
	if (c->config.time_ms > 0)
		(void)uv_timer_start(&c->timer, on_time, (uint64_t)c->config.time_ms, 0);
}

/* posix_spawnp() reports a failed chdir() and a failed exec with the same error numbers. */
static void describe_spawn_error(const struct child_config *config, int error, char *why)
{
	if (config->dir != NULL && access(config->dir, X_OK) != 0)
		(void)snprintf(why, CHILD_WHY_MAX, "cannot enter the working directory: %s",
		               strerror(errno));
	else if (error == ENOENT && strchr(config->argv[0], '/') == NULL)
		(void)snprintf(why, CHILD_WHY_MAX, "this node has no such program in its PATH");
	else if (error == ENOENT)
		(void)snprintf(why, CHILD_WHY_MAX, "the program or its interpreter does not exist");
	else
		(void)snprintf(why, CHILD_WHY_MAX, "cannot execute: %s", strerror(error));
}

static enum status report_errno(const char *operation, char *why)
{
	const int error = errno;

	(void)snprintf(why, CHILD_WHY_MAX, "%s: %s", operation, strerror(error));
	return error == ENOMEM ? ST_NOMEM : ST_IO;
}

enum status child_start(struct uv_loop_s *loop, const struct child_config *config,
                        const struct child_ops *ops, struct bytes_view input, struct child **ret,
                        char why[CHILD_WHY_MAX])
{
	struct child *c = calloc(1, sizeof *c);
	int theirs[FILES];
	int ours[FILES];
	enum status st;

	if (c == NULL)
		return report_errno("cannot start", why);
	c->config = *config;
	c->ops = *ops;
	buf_init(&c->output, config->output_max);
	buf_init(&c->line, CHILD_LINE_MAX);
	if (open_pipes(ours, theirs)) {
		const int error = spawn(config, theirs, &c->pid);

		if (error != 0)
			describe_spawn_error(config, error, why);
		st = status_of(error);
	} else {
		st = report_errno("cannot create pipes", why);
	}
	close_files(theirs);
	if (st == ST_OK) {
		child_guard_watch(config->guard, c->pid, config->only_with_us);
		limit(c);
		c->exit_fd = (int)syscall(SYS_pidfd_open, c->pid, 0);
		if (c->exit_fd < 0) {
			st = report_errno("cannot monitor the process: pidfd_open", why);
			kill_group(c);
			child_guard_release(config->guard, c->pid);
			(void)waitpid(c->pid, NULL, 0);
		}
	}
	if (st != ST_OK) {
		close_files(ours);
		free(c);
		return st;
	}
	adopt(c, loop, ours);
	child_say(c, input.at, input.len);
	*ret = c;
	return ST_OK;
}
