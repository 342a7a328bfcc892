/* Keeps a file system that hangs, such as an NFS mount without its server, from stopping an event
 * loop. All nodes share their mounts, so one such file could stop the whole cluster.
 *
 * On a thread that has called path_io_set_wait_budget(), each operation runs on a helper thread.
 * The caller waits while the helper is runnable, but only briefly while it sleeps in the kernel.
 * The operation is then overdue: it fails with ETIMEDOUT, and so does every repetition, at once,
 * until the helper returns. Its late result answers repetitions for PATH_IO_LATE_RESULT_MS, so that
 * a slow file works on a retry. On other threads, operations simply block.
 *
 * Files are read deep inside synchronous code, where callbacks would give each caller a new state.
 * Waiting instead costs one short pause when a hang begins. A plain timeout would make healthy
 * files fail on a busy machine. The node's loop cannot afford even that pause, so it leaves such
 * paths to workers.
 *
 * posix_spawn() returns only after the exec. A helper therefore starts a program with vfork(), and
 * the child announces its ID before it touches a path. If it then hangs, it counts as started, and
 * the usual timeouts kill it. */
#ifndef LIB_OS_PATH_IO_H
#define LIB_OS_PATH_IO_H

#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "lib/base/buf.h"
#include "lib/base/queue.h"
#include "lib/base/status.h"

/* The cause that is reported for an overdue operation. */
#define PATH_IO_NOT_RESPONDING "the file system is not responding"

/* The name of the helper threads, which their children have too until they execute a program. */
#define PATH_IO_THREAD_NAME "erlmcp-path"

enum {
	/* With a third more, this is still below SUBPROCESS_WATCHDOG_STALL_MS. */
	PATH_IO_LOOP_BUDGET_MS = 600,
	PATH_IO_LATE_RESULT_MS = 5000,
	PATH_IO_HELPERS_MAX = 128,
	PATH_IO_DIRECTORY_HELPERS_MAX = 32, /* overdue operations on the files of one directory */
	PATH_IO_PROGRAM_HELPERS_MAX = 16,   /* overdue starts of one program */
	PATH_IO_HANG_S = 10,
	PATH_IO_NAME_MAX = 256, /* size of a path in messages; longer ones are truncated */
};

/* Let the calling thread wait for sleeping helpers for budget_ms in a row, and for a tenth of its
 * time in the long run. One operation gets half of what is left. Starts of programs have a further
 * third of budget_ms. 0 makes operations block again. */
void path_io_set_wait_budget(unsigned budget_ms);

/* --- Operations ------------------------------------------------------------------------------ */

/* A blocking operation without side effects. It appends its result to b, and returns 0 or an errno
 * value. It may outlive its caller, so it can use only its arguments. */
typedef int path_io_fn(const char *path, int option, struct buf *b);

/* Return fn(path, option, b), or ETIMEDOUT if it is overdue or no helper is available, or ENOMEM.
 */
CHECKED int path_io_run(path_io_fn *fn, const char *path, int option, struct buf *b);

/* Like stat(2), but returns 0 or an errno value, as path_io_run() does. */
CHECKED int path_io_stat(const char *path, struct stat *ret);
/* Like lstat(2), but returns 0 or an errno value, as path_io_run() does. */
CHECKED int path_io_lstat(const char *path, struct stat *ret);
/* Like access(2), but returns 0 or an errno value, as path_io_run() does. */
CHECKED int path_io_access(const char *path, int mode);
/* Return the canonical form of path, which the caller frees, or NULL with the cause in errno. */
char *path_io_realpath(const char *path);
/* Append the names in a directory to b, each with its NUL. Returns 0 or an errno value. */
CHECKED int path_io_list(const char *path, struct buf *b);
/* Return a static description of an errno value that these functions have returned for path. It
 * says so if systemd keeps the path from this process (lib/os/service_paths.h). */
const char *path_io_strerror(const char *path, int error);

/* What has happened to one thread's operations. Compare the counts before and after a function that
 * reads several files, to learn whether it must be repeated. */
struct path_io_history {
	uint64_t timeouts;
	uint64_t delays;             /* timeouts, and late results, which may be outdated */
	char path[PATH_IO_NAME_MAX]; /* of the latest timeout */
};

/* Return the history of the calling thread. */
const struct path_io_history *path_io_history(void);

/* Return a number that changes whenever an overdue operation ends, so that a retry may succeed. */
unsigned path_io_recoveries(void);

/* The start of a process, for lib/os/subprocess_spawn.c. */
struct path_io_start {
	void (*run)(struct path_io_start *start);
	void (*release)(struct path_io_start *start);
	_Atomic pid_t pid; /* set during run(), once the process needs nothing from the caller */
};

/* Call start->run() on a helper. name is for the alarm. Returns 0 if run() has returned, ETIMEDOUT
 * if it was not called, or EINPROGRESS if the process *ret_pid is overdue. Only in the last case
 * does this take over start, and release it later, on any thread. */
CHECKED int path_io_start_process(struct path_io_start *start, const char *name, pid_t *ret_pid);

/* --- Reporting hangs ------------------------------------------------------------------------- */

/* Records that a thread is using a path. The fields are private. */
struct path_io_mark {
	struct queue link;
	const char *path;
	unsigned age_s;
	bool delays_exit;
};

/* Announce that the calling thread, which is not an event loop, may block on path. Both arguments
 * are borrowed until path_io_leave(). */
void path_io_enter(struct path_io_mark *mark, const char *path);
/* End what path_io_enter() began. Preserves errno. */
void path_io_leave(struct path_io_mark *mark);

/* Return whether a thread has been blocked on a path for PATH_IO_HANG_S calls of this function, and
 * the oldest such path. Call it once per second, so that a pause of the process does not count. */
bool path_io_find_hang(char ret[PATH_IO_NAME_MAX]);

/* From now on, end the process with exit_code if a thread hangs after path_io_enter(), because a
 * shutdown would wait for it. A negative code cancels that. Main thread only. */
void path_io_exit_on_hang(int exit_code);

#endif
