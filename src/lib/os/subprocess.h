/* Runs child processes, either one-shot (write the input, collect the output until exit) or
 * interactively, line by line.
 *
 * No shell is involved. A child gets only its three standard streams and the environment that the
 * caller supplies. It runs in its own process group, which is killed when the child exits, times
 * out, exceeds its output limit or is canceled, so that no descendants remain. vfork(2)
 * avoids copying this process's memory, however large it is.
 *
 * Children run at a lower CPU priority and have no controlling terminal. To that end, starting one
 * detaches this process from its own terminal, unless it is a session leader. */
#ifndef LIB_OS_SUBPROCESS_H
#define LIB_OS_SUBPROCESS_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "lib/base/budget.h"
#include "lib/base/cursor.h"
#include "lib/base/status.h"

struct uv_loop_s;
struct subprocess;
struct subprocess_watchdog; /* subprocess_watchdog.h */

enum {
	SUBPROCESS_ERRMSG_MAX = 128,     /* size of the subprocess_start() error buffer */
	SUBPROCESS_LINE_MAX = 64 * 1024, /* longer stderr lines are split */
	SUBPROCESS_LINGER_MS = 1000,     /* wait for EOF after exit, if the pipes stay open */
	SUBPROCESS_INPUT_MAX = 64 << 20, /* bytes queued for stdin */
	SUBPROCESS_GRACE_MS = 500,       /* from closing stdin to SIGTERM, then to SIGKILL */
	SUBPROCESS_OVERFLOW_FACTOR = 16, /* see on_stdout_overflow */
	SUBPROCESS_EXTRA_FD = 3,
	SUBPROCESS_NICE = 10, /* added to our nice value, as by nice(1) */
};

/* Command line, environment and resource limits of a child process. */
struct subprocess_config {
	char *const *argv;   /* NULL-terminated; argv[0] is looked up in PATH */
	const char *program; /* file to execute instead of argv[0], or NULL */
	char *const *env;    /* the complete environment, NULL-terminated */
	const char *dir;     /* working directory, or NULL to inherit it */
	int extra_fd;        /* inherited as SUBPROCESS_EXTRA_FD, unless it is 0 */
	uint64_t memory_max; /* bytes per process (RLIMIT_DATA); 0 for no limit */
	int64_t timeout_ms;  /* maximum run time; 0 for no limit */
	size_t output_max;   /* stdout limit in bytes; per line in line_mode */
	bool interactive;    /* keep stdin open for subprocess_write() */
	bool line_mode;      /* deliver stdout line by line as it arrives */
	/* Wait for no lock that the child's descendants can take. Its standard streams are Unix
	 * sockets instead of pipes, and it must raise its own OOM score. */
	bool untrusted;
	bool lossy_stderr;      /* under a flood, skip stderr lines, except the last */
	struct budget *buffers; /* for buffered stdout and subprocess_write(); may be NULL */
	struct subprocess_watchdog *watchdog; /* kills the child if we die; may be NULL */
	bool kill_on_stall;                   /* the watchdog also kills it if we stall */
};

/* Why a child process terminated. TIMED_OUT and OUTPUT_LIMIT mean that it was killed for exceeding
 * a configured limit, and INPUT_LOST that subprocess_write() could not deliver its input. EVICTED
 * means that it was killed because its buffers were evicted from their budget. */
enum subprocess_exit_reason {
	SUBPROCESS_EXITED,
	SUBPROCESS_SIGNALED,
	SUBPROCESS_TIMED_OUT,
	SUBPROCESS_OUTPUT_LIMIT,
	SUBPROCESS_INPUT_LOST,
	SUBPROCESS_EVICTED
};

/* Exit status and captured stdout of a child process, valid only during the on_exit() callback. */
struct subprocess_result {
	enum subprocess_exit_reason reason;
	int code; /* exit code if EXITED, signal number if SIGNALED */
	const uint8_t *output;
	size_t len;
};

/* Callbacks for the output and exit of a child process. Each runs on the loop and receives arg. */
struct subprocess_ops {
	void *arg;
	/* Called for each line of stderr, NUL-terminated and without the newline. It may call
	 * subprocess_kill(). Optional. */
	void (*on_stderr)(void *arg, const char *line, size_t len);
	/* Called for each line of stdout in line_mode, NUL-terminated and without the newline. It
	 * may call subprocess_kill() or subprocess_stop(). */
	void (*on_stdout)(void *arg, const char *line, size_t len);
	/* Called instead of on_stdout with consecutive parts of a line that exceeds output_max.
	 * last marks the end of the line. The child is then killed only if a line is more than
	 * SUBPROCESS_OVERFLOW_FACTOR times too long. Optional, and only for line_mode. */
	void (*on_stdout_overflow)(void *arg, struct bytes_view part, bool last);
	/* Called once, after the child has exited and its output has been read. Not called after
	 * subprocess_kill() or subprocess_stop(). */
	void (*on_exit)(void *arg, const struct subprocess_result *result);
};

/* Spawn a child process and write input to its stdin. config, ops and input are copied. The handle
 * in *ret is freed automatically after on_exit().
 *
 * Returns ST_NOT_FOUND if the program does not exist, ST_REFUSED if it cannot be executed, ST_NOMEM
 * or ST_IO. On failure, errmsg names the operation and the cause. A program that hangs while it is
 * loaded counts as started; see subprocess_spawn.h. */
CHECKED enum status subprocess_start(struct uv_loop_s *loop, const struct subprocess_config *config,
                                     const struct subprocess_ops *ops, struct bytes_view input,
                                     struct subprocess **ret, char errmsg[SUBPROCESS_ERRMSG_MAX]);
/* Queue a copy of input for the stdin of an interactive child. If the queue would exceed
 * SUBPROCESS_INPUT_MAX or memory runs out, the child is killed and on_exit() reports
 * SUBPROCESS_INPUT_LOST. So is a child that has closed its stdin, unless it exits within
 * SUBPROCESS_GRACE_MS. */
void subprocess_write(struct subprocess *c, const void *input, size_t len);
/* Return the number of bytes that are queued for the child's stdin. */
size_t subprocess_input_queued(const struct subprocess *c);
/* Attribute the child's buffers to a group of their budget (budget_set_group()). */
void subprocess_set_buffer_group(struct subprocess *c, uint8_t group);
/* Return the child's process ID, which is also its process group ID. */
pid_t subprocess_pid(const struct subprocess *c);
/* Return whether the child with this ID has yet to exit and be reaped, even after
 * subprocess_stop(). */
bool subprocess_exists(pid_t pid);
/* Pause or resume reading the child's stdout. While reading is paused, the child blocks once the
 * pipe is full. */
void subprocess_pause_output(struct subprocess *c, bool pause);
/* Send SIGKILL to the child's process group, unless it has already exited. No more callbacks are
 * invoked, and c is freed asynchronously. */
void subprocess_kill(struct subprocess *c);
/* Stop the child gracefully: close its stdin, then send SIGTERM and finally SIGKILL, waiting
 * SUBPROCESS_GRACE_MS before each signal. No more callbacks are invoked, and c is freed
 * asynchronously. */
void subprocess_stop(struct subprocess *c);

#endif
