#include "lib/os/subprocess.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/alloc.h"
#include "lib/base/buf.h"
#include "lib/base/queue.h"
#include "lib/os/subprocess_spawn.h"
#include "lib/os/subprocess_watchdog.h"

enum { READ_BYTES = 64 * 1024 };

/* Pacing of lossy stderr. A rest after each read batches small writes, yet lets a burst through at
 * up to READ_BYTES per millisecond. Only a sustained flood is slowed down. */
enum {
	STDERR_WINDOW_MS = 10000,
	STDERR_LINES_MAX =
	    1000, /* per window; then output is held, and only its end is delivered */
	STDERR_HOLD_MS = 500,
	STDERR_HELD_LINES = 100,
	STDERR_HELD_BYTES = 16 << 10,
	STDERR_BURST_BYTES = 64 << 20, /* per window */
	STDERR_REST_MS = 1,
	STDERR_FLOOD_REST_MS = 20,
};

struct subprocess {
	struct subprocess_ops ops;
	struct subprocess_config config;
	pid_t pid;
	uv_pipe_t pipes[STDIO_FDS]; /* our ends of the child's stdin, stdout and stderr */
	uv_poll_t exit_poll;        /* polls pidfd */
	int pidfd;
	uv_timer_t timer;          /* run timeout, stop grace period or linger time */
	uv_timer_t stderr_timer;   /* resumes reading lossy stderr */
	unsigned open_handles;     /* the struct is freed when this reaches 0 */
	unsigned open_outputs;     /* output pipes that have not reached EOF */
	bool reaped;               /* the process has exited and been reaped */
	bool detached;             /* no more callbacks: exit reported, or canceled */
	bool sigterm_pending;      /* stopping gracefully; SIGTERM not yet sent */
	bool input_lost;           /* a write to stdin failed; the timer will kill the child */
	uint64_t stderr_window_ms; /* loop time at which the next two counters were reset */
	size_t stderr_bytes;
	size_t stderr_lines;
	struct subprocess_result result;
	struct budget_holder memory; /* output and input_bytes */
	size_t input_bytes;          /* of unfinished subprocess_write() calls */
	bool discarding;             /* output was dropped, so the rest is useless */
	struct buf output;
	size_t overflow_bytes; /* length so far of a line that exceeds output_max, or 0 */
	struct buf stderr_line;
	struct buf stderr_held;  /* the end of a flood, which may turn out to be a stack trace */
	uint64_t stderr_held_ms; /* loop time of its first byte */
	bool stderr_cut;         /* bytes before it were dropped */
	char chunk[READ_BYTES];
};

struct stdin_write {
	uv_write_t write;
	size_t charged; /* its share of input_bytes */
	bool required;
	char bytes[];
};

/* --- Termination ----------------------------------------------------------------------------- */

static void on_closed(uv_handle_t *handle)
{
	struct subprocess *c = handle->data;

	if (--c->open_handles > 0)
		return;
	if (c->pidfd >= 0)
		close(c->pidfd);
	budget_hold(&c->memory, 0);
	buf_close(&c->output);
	buf_close(&c->stderr_line);
	buf_close(&c->stderr_held);
	free(c);
}

static void close_handle(void *handle)
{
	if (!uv_is_closing(handle))
		uv_close(handle, on_closed);
}

static void close_all(struct subprocess *c)
{
	for (size_t i = 0; i < STDIO_FDS; i++)
		close_handle(&c->pipes[i]);
	close_handle(&c->exit_poll);
	close_handle(&c->timer);
	close_handle(&c->stderr_timer);
}

/* Kill the child's process group. This is safe until the child is reaped, as its PID cannot be
 * reused before then. */
static void kill_group(const struct subprocess *c)
{
	if (!c->reaped)
		(void)kill(-c->pid, SIGKILL);
}

static void flush_stderr(struct subprocess *c);

static void report_exit(struct subprocess *c)
{
	flush_stderr(c);
	if (!c->detached) {
		c->detached = true;
		budget_hold(&c->memory, 0); /* the callback uses the output */
		c->result.output = c->output.base;
		c->result.len = c->output.len;
		c->ops.on_exit(c->ops.arg, &c->result);
	}
	close_all(c);
}

static void on_timer(uv_timer_t *timer);

static void on_process_exit(uv_poll_t *poll, int status, int events)
{
	struct subprocess *c = poll->data;
	siginfo_t info = {.si_code = 0};

	(void)status;
	(void)events;
	/* Use WNOWAIT so that leftover descendants are killed before the PID can be reused. */
	if (waitid(P_PID, (id_t)c->pid, &info, WEXITED | WNOWAIT | WNOHANG) != 0 ||
	    info.si_pid == 0)
		return;
	kill_group(c);
	subprocess_watchdog_remove(c->config.watchdog, c->pid);
	(void)waitpid(c->pid, NULL, 0);
	c->reaped = true;
	if (c->result.reason == SUBPROCESS_EXITED) {
		c->result.reason =
		    info.si_code == CLD_EXITED ? SUBPROCESS_EXITED : SUBPROCESS_SIGNALED;
		c->result.code = info.si_status;
	}
	close_handle(&c->exit_poll);
	if (c->open_outputs == 0 || c->detached)
		report_exit(c);
	else
		(void)uv_timer_start(&c->timer, on_timer, SUBPROCESS_LINGER_MS, 0);
}

static void kill_with_reason(struct subprocess *c, enum subprocess_exit_reason reason)
{
	if (c->result.reason == SUBPROCESS_EXITED && !c->reaped)
		c->result.reason = reason;
	kill_group(c);
}

static void on_timer(uv_timer_t *timer)
{
	struct subprocess *c = timer->data;

	if (c->reaped) {
		report_exit(c);
	} else if (c->sigterm_pending) {
		c->sigterm_pending = false;
		(void)kill(-c->pid, SIGTERM);
		(void)uv_timer_start(timer, on_timer, SUBPROCESS_GRACE_MS, 0);
	} else {
		kill_with_reason(c, c->input_lost ? SUBPROCESS_INPUT_LOST : SUBPROCESS_TIMED_OUT);
	}
}

/* --- Input and output ------------------------------------------------------------------------ */

static void emit_stderr_line(struct subprocess *c)
{
	const char *line = buf_text(&c->stderr_line);

	if (c->ops.on_stderr != NULL && !c->detached && line != NULL)
		c->ops.on_stderr(c->ops.arg, line, c->stderr_line.len);
	buf_reset(&c->stderr_line);
	c->stderr_lines++;
}

/* Deliver lines until stderr_lines reaches lines_max. Returns the number of bytes consumed. */
static size_t split_stderr(struct subprocess *c, const char *bytes, size_t len, size_t lines_max)
{
	size_t at = 0;

	while (at < len && c->stderr_lines < lines_max) {
		const size_t room = SUBPROCESS_LINE_MAX - c->stderr_line.len;
		const size_t n = len - at < room ? len - at : room;
		const char *end = memchr(bytes + at, '\n', n);
		const size_t used = end == NULL ? n : (size_t)(end - (bytes + at));

		buf_bytes(&c->stderr_line, bytes + at, used);
		at += used + (end != NULL);
		if (end != NULL || c->stderr_line.len == SUBPROCESS_LINE_MAX)
			emit_stderr_line(c);
	}
	return at;
}

/* Deliver the last lines of the held output. A line whose beginning was dropped is skipped. */
static void release_stderr(struct subprocess *c)
{
	static const char notice[] = "[erlmcp: too much output; lines were skipped]\n";
	const char *held = (const char *)c->stderr_held.base;
	const size_t len = c->stderr_held.len;
	size_t start = len;
	size_t lines = 0;

	for (size_t i = len; i > 0 && lines <= STDERR_HELD_LINES; i--) {
		if (held[i - 1] == '\n') {
			start = i;
			lines++;
		}
	}
	if (!c->stderr_cut && lines <= STDERR_HELD_LINES) {
		start = 0;
	} else if (lines > 0) {
		buf_reset(&c->stderr_line);
		(void)split_stderr(c, notice, sizeof notice - 1, SIZE_MAX);
		c->stderr_cut = false;
	}
	if (start < len)
		(void)split_stderr(c, held + start, len - start, SIZE_MAX);
	buf_reset(&c->stderr_held);
}

static void flush_stderr(struct subprocess *c)
{
	release_stderr(c);
	if (c->stderr_line.len > 0)
		emit_stderr_line(c);
}

static void hold_stderr(struct subprocess *c, const char *bytes, size_t len)
{
	struct buf *held = &c->stderr_held;

	if (held->len == 0)
		c->stderr_held_ms = uv_now(c->timer.loop);
	buf_bytes(held, bytes, len);
	if (held->len > (size_t)2 * STDERR_HELD_BYTES) {
		memmove(held->base, held->base + held->len - STDERR_HELD_BYTES, STDERR_HELD_BYTES);
		held->len = STDERR_HELD_BYTES;
		c->stderr_cut = true;
	}
	if (uv_now(c->timer.loop) - c->stderr_held_ms >= STDERR_HOLD_MS)
		release_stderr(c);
}

static void consume_stderr(struct subprocess *c, const char *bytes, size_t len)
{
	const size_t lines_max = c->config.lossy_stderr ? STDERR_LINES_MAX : SIZE_MAX;
	const size_t used =
	    c->stderr_held.len > 0 || c->stderr_cut ? 0 : split_stderr(c, bytes, len, lines_max);

	if (used < len)
		hold_stderr(c, bytes + used, len - used);
}

/* Drop the output and kill the child. The reason is reported even if the child has already exited,
 * because its output is incomplete. */
static void discard_output(struct subprocess *c, enum subprocess_exit_reason reason)
{
	kill_with_reason(c, reason);
	if (c->reaped)
		c->result.reason = reason;
	c->discarding = true;
	budget_hold(&c->memory, 0);
	buf_close(&c->output);
	buf_init(&c->output, c->config.output_max);
}

static void on_evicted(struct budget_holder *h)
{
	discard_output(CONTAINER_OF(h, struct subprocess, memory), SUBPROCESS_EVICTED);
}

static void account_memory(struct subprocess *c)
{
	if (!c->discarding)
		budget_hold(&c->memory, c->output.len + c->input_bytes);
}

/* The line gets its own buffer, because the callback can cause c to be evicted, and so that one
 * long line does not pin memory for the child's lifetime. */
static void emit_stdout_line(struct subprocess *c)
{
	struct buf line = c->output;
	const char *text = buf_text(&line);

	buf_init(&c->output, c->config.output_max);
	account_memory(c);
	if (!c->detached && text != NULL)
		c->ops.on_stdout(c->ops.arg, text, line.len);
	buf_close(&line);
}

/* Pass on the next part of a line that is too long to buffer. */
static void emit_overflow(struct subprocess *c, struct bytes_view part, bool last)
{
	c->overflow_bytes += part.len;
	if (c->overflow_bytes / SUBPROCESS_OVERFLOW_FACTOR > c->config.output_max)
		kill_with_reason(c, SUBPROCESS_OUTPUT_LIMIT);
	else if (!c->detached)
		c->ops.on_stdout_overflow(c->ops.arg, part, last);
	if (last)
		c->overflow_bytes = 0;
}

/* Returns false if the child was killed for exceeding a limit. */
static bool consume_stdout_part(struct subprocess *c, struct bytes_view part, bool ends_line)
{
	if (c->discarding)
		return false;
	if (c->overflow_bytes == 0 && part.len <= c->config.output_max - c->output.len) {
		buf_bytes(&c->output, part.at, part.len);
		if (ends_line)
			emit_stdout_line(c);
		else
			account_memory(c);
		return true;
	}
	if (c->ops.on_stdout_overflow == NULL) {
		discard_output(c, SUBPROCESS_OUTPUT_LIMIT);
		return false;
	}
	if (c->output.len > 0) {
		emit_overflow(c, buf_view(&c->output), false);
		buf_close(&c->output);
		buf_init(&c->output, c->config.output_max);
		account_memory(c);
	}
	emit_overflow(c, part, ends_line);
	return true;
}

static void consume_stdout(struct subprocess *c, const char *bytes, size_t len)
{
	while (len > 0) {
		const char *end = c->config.line_mode ? memchr(bytes, '\n', len) : NULL;
		const size_t n = end == NULL ? len : (size_t)(end - bytes);

		if (!consume_stdout_part(c, (struct bytes_view){(const uint8_t *)bytes, n},
		                         end != NULL) ||
		    end == NULL)
			return;
		bytes += n + 1;
		len -= n + 1;
	}
}

static void on_alloc(uv_handle_t *handle, size_t size, uv_buf_t *ret)
{
	struct subprocess *c = handle->data;

	(void)size;
	*ret = uv_buf_init(c->chunk, sizeof c->chunk);
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *bytes);

static void on_stderr_quiet(uv_timer_t *timer)
{
	release_stderr(timer->data);
}

static void resume_stderr(uv_timer_t *timer)
{
	struct subprocess *c = timer->data;

	(void)uv_read_start((uv_stream_t *)&c->pipes[STDERR_FILENO], on_alloc, on_read);
	if (c->stderr_held.len > 0)
		(void)uv_timer_start(timer, on_stderr_quiet, STDERR_HOLD_MS, 0);
}

static void pace_stderr(struct subprocess *c, size_t len)
{
	const uint64_t now_ms = uv_now(c->timer.loop);

	if (now_ms - c->stderr_window_ms >= STDERR_WINDOW_MS) {
		c->stderr_window_ms = now_ms;
		c->stderr_bytes = c->stderr_lines = 0;
	}
	c->stderr_bytes += len;
	(void)uv_read_stop((uv_stream_t *)&c->pipes[STDERR_FILENO]);
	(void)uv_timer_start(
	    &c->stderr_timer, resume_stderr,
	    c->stderr_bytes < STDERR_BURST_BYTES ? STDERR_REST_MS : STDERR_FLOOD_REST_MS, 0);
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *bytes)
{
	struct subprocess *c = stream->data;
	const bool is_stderr = stream == (uv_stream_t *)&c->pipes[STDERR_FILENO];

	if (n > 0 && is_stderr && c->config.lossy_stderr)
		pace_stderr(c, (size_t)n);
	if (n > 0 && is_stderr)
		consume_stderr(c, bytes->base, (size_t)n);
	else if (n > 0)
		consume_stdout(c, bytes->base, (size_t)n);
	if (n >= 0)
		return;
	if (is_stderr)
		flush_stderr(c);
	if (!is_stderr && c->config.line_mode && c->output.len > 0)
		emit_stdout_line(c);
	close_handle(stream);
	if (--c->open_outputs == 0 && c->reaped)
		report_exit(c);
}

/* A child that closed its stdin is usually exiting, and its exit status explains more. */
static void handle_write_error(struct subprocess *c)
{
	if (c->detached || c->reaped || c->input_lost)
		return;
	c->input_lost = true;
	(void)uv_timer_start(&c->timer, on_timer, SUBPROCESS_GRACE_MS, 0);
}

static void on_written(uv_write_t *write, int status)
{
	struct stdin_write *s = CONTAINER_OF(write, struct stdin_write, write);
	struct subprocess *c = write->data;

	c->input_bytes -= s->charged;
	account_memory(c);
	if (status != 0 && s->required)
		handle_write_error(c);
	if (!c->config.interactive)
		close_handle(&c->pipes[STDIN_FILENO]);
	free(s);
}

void subprocess_set_buffer_group(struct subprocess *c, uint8_t group)
{
	budget_set_group(&c->memory, group);
}

size_t subprocess_input_queued(const struct subprocess *c)
{
	return uv_stream_get_write_queue_size((const uv_stream_t *)&c->pipes[STDIN_FILENO]);
}

/* required is false for the initial input, which a child does not have to read. */
static void queue_input(struct subprocess *c, const void *input, size_t len, bool required)
{
	struct stdin_write *s = subprocess_input_queued(c) + len > SUBPROCESS_INPUT_MAX
	                            ? NULL
	                            : malloc(sizeof *s + len);
	uv_buf_t bytes;

	if (s == NULL) {
		kill_with_reason(c, SUBPROCESS_INPUT_LOST);
		return;
	}
	memcpy(s->bytes, input, len);
	s->write.data = c;
	s->required = required;
	s->charged = required ? sizeof *s + len : 0;
	bytes = uv_buf_init(s->bytes, (unsigned)len);
	if (uv_write(&s->write, (uv_stream_t *)&c->pipes[STDIN_FILENO], &bytes, 1, on_written) !=
	    0) {
		free(s);
		handle_write_error(c);
		return;
	}
	c->input_bytes += s->charged;
	account_memory(c);
}

void subprocess_write(struct subprocess *c, const void *input, size_t len)
{
	queue_input(c, input, len, true);
}

pid_t subprocess_pid(const struct subprocess *c)
{
	return c->pid;
}

bool subprocess_exists(pid_t pid)
{
	return kill(pid, 0) == 0;
}

void subprocess_pause_output(struct subprocess *c, bool pause)
{
	uv_stream_t *stream = (uv_stream_t *)&c->pipes[STDOUT_FILENO];

	if (uv_is_closing((uv_handle_t *)stream))
		return;
	if (pause)
		(void)uv_read_stop(stream);
	else
		(void)uv_read_start(stream, on_alloc, on_read);
}

void subprocess_kill(struct subprocess *c)
{
	c->detached = true;
	kill_group(c);
	if (c->reaped)
		close_all(c);
}

void subprocess_stop(struct subprocess *c)
{
	c->detached = c->sigterm_pending = true;
	close_handle(&c->pipes[STDIN_FILENO]);
	if (c->reaped)
		close_all(c);
	else
		(void)uv_timer_start(&c->timer, on_timer, SUBPROCESS_GRACE_MS, 0);
}

/* --- Spawning -------------------------------------------------------------------------------- */

static enum status spawn_error_to_status(int error)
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

/* Create the pipes for the child's standard streams. Descriptors 0 to 2 are already open in this
 * process, so no pipe gets one of those numbers. */
static bool open_pipes(bool as_sockets, int parent_fds[STDIO_FDS], int child_fds[STDIO_FDS])
{
	for (int i = 0; i < STDIO_FDS; i++)
		parent_fds[i] = child_fds[i] = -1;
	for (int i = 0; i < STDIO_FDS; i++) {
		int ends[2];
		const int rc = as_sockets ? socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends)
		                          : pipe2(ends, O_CLOEXEC);

		if (rc != 0)
			return false;
		parent_fds[i] = ends[i == STDIN_FILENO];
		child_fds[i] = ends[i != STDIN_FILENO];
	}
	return true;
}

static void close_fds(const int fds[STDIO_FDS])
{
	for (int i = 0; i < STDIO_FDS; i++) {
		if (fds[i] >= 0)
			close(fds[i]);
	}
}

/* Register the child's pipes, pidfd and timer with the loop. The libuv calls cannot fail for these
 * descriptor types. */
static void init_handles(struct subprocess *c, struct uv_loop_s *loop,
                         const int parent_fds[STDIO_FDS])
{
	for (int i = 0; i < STDIO_FDS; i++) {
		(void)uv_pipe_init(loop, &c->pipes[i], 0);
		(void)uv_pipe_open(&c->pipes[i], parent_fds[i]);
		c->pipes[i].data = c;
	}
	(void)uv_poll_init(loop, &c->exit_poll, c->pidfd);
	(void)uv_timer_init(loop, &c->timer);
	(void)uv_timer_init(loop, &c->stderr_timer);
	c->stderr_timer.data = c;
	c->exit_poll.data = c;
	c->timer.data = c;
	c->open_handles = STDIO_FDS + 3;
	c->open_outputs = 2;
	(void)uv_poll_start(&c->exit_poll, UV_READABLE, on_process_exit);
	(void)uv_read_start((uv_stream_t *)&c->pipes[STDOUT_FILENO], on_alloc, on_read);
	(void)uv_read_start((uv_stream_t *)&c->pipes[STDERR_FILENO], on_alloc, on_read);
	if (c->config.timeout_ms > 0)
		(void)uv_timer_start(&c->timer, on_timer, (uint64_t)c->config.timeout_ms, 0);
}

static enum status report_errno(const char *operation, char *errmsg)
{
	const int error = errno;

	(void)snprintf(errmsg, SUBPROCESS_ERRMSG_MAX, "%s: %s", operation, strerror(error));
	return error == ENOMEM ? ST_NOMEM : ST_IO;
}

enum status subprocess_start(struct uv_loop_s *loop, const struct subprocess_config *config,
                             const struct subprocess_ops *ops, struct bytes_view input,
                             struct subprocess **ret, char errmsg[SUBPROCESS_ERRMSG_MAX])
{
	struct subprocess *c = xcalloc(1, sizeof *c);
	int child_fds[STDIO_FDS];
	int parent_fds[STDIO_FDS];
	enum status st;

	c->config = *config;
	c->ops = *ops;
	c->memory = (struct budget_holder){.budget = config->buffers, .evict = on_evicted};
	buf_init(&c->output, config->output_max);
	buf_init(&c->stderr_held, SIZE_MAX);
	buf_init(&c->stderr_line, SUBPROCESS_LINE_MAX);
	if (open_pipes(config->untrusted, parent_fds, child_fds)) {
		st = spawn_error_to_status(subprocess_spawn(config, child_fds, &c->pid, errmsg));
	} else {
		st = report_errno("cannot create pipes", errmsg);
	}
	close_fds(child_fds);
	if (st == ST_OK) {
		subprocess_watchdog_add(config->watchdog, c->pid, config->kill_on_stall);
		c->pidfd = (int)syscall(SYS_pidfd_open, c->pid, 0);
		if (c->pidfd < 0) {
			st = report_errno("cannot monitor the process: pidfd_open", errmsg);
			kill_group(c);
			subprocess_watchdog_remove(config->watchdog, c->pid);
			(void)waitpid(c->pid, NULL, 0);
		}
	}
	if (st != ST_OK) {
		close_fds(parent_fds);
		free(c);
		return st;
	}
	init_handles(c, loop, parent_fds);
	queue_input(c, input.at, input.len, false);
	*ret = c;
	return ST_OK;
}
