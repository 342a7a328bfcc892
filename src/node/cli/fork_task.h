/* Runs a function in a forked child process. If the function blocks on DNS, a disk or an
 * unreachable host, the parent can continue and abandon it. */
#ifndef NODE_CLI_FORK_TASK_H
#define NODE_CLI_FORK_TASK_H

#include <stdint.h>
#include <sys/types.h>

#include "lib/base/buf.h"

enum { FORK_TASK_OUTPUT_MAX = 16 << 20 }; /* large enough for a node's response */

/* A function running in a forked child process, whose output is collected through a pipe. */
struct fork_task {
	pid_t pid;      /* 0 if there is no child process */
	int fd;         /* read end of the output pipe; -1 once the task has finished */
	struct buf out; /* output collected so far; owned */
};

/* Fork a child process that runs work(arg, fd) and writes its output to fd. Returns false, with the
 * task marked as finished, if the pipe or process cannot be created. Collect the output with
 * fork_task_wait(), and release the task with fork_task_close(). */
bool fork_task_start(struct fork_task *task, void (*work)(void *arg, int fd), void *arg);

/* Wait up to timeout_ms for any of the n tasks to produce output or finish, and append the
 * available output to each task's buffer. */
void fork_task_wait(struct fork_task *tasks, size_t n, int timeout_ms);

/* Kill the child process if it is still running, and release the task's pipe and output buffer.
 * Does not block. */
void fork_task_close(struct fork_task *task);

/* Run work, whose output must have no NUL, in a child process. Returns true if it has returned
 * within timeout_ms, and false if it is still running or has died. Its output is in task->out. The
 * caller must call fork_task_close() in either case. */
bool fork_task_run(struct fork_task *task, void (*work)(void *arg, int fd), void *arg,
                   int64_t timeout_ms);

#endif
