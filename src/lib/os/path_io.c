/* Do not extend this file; see "Frozen mechanisms" in CONTRIBUTING.md.
 *
 * When a file begins to hang, other requests pause once, for up to 0.3 seconds. A file that
 * takes longer to read counts as hanging until the read has finished, and a retry within five
 * seconds gets the result.
 *
 * A node waits for at most 128 operations, of which 32 can be in one directory. Beyond that,
 * other reads fail too. While 16 credential files hang, those of later entries are not checked
 * for changes.
 *
 * A node that starts or stops waits for a hanging file for about ten seconds.
 *
 * OpenSSL searches SSL_CERT_DIR on the thread that serves requests. The node leaves it out once
 * it notices a hang, but a handshake can get there first. */
#include "lib/os/path_io.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/os/service_paths.h"
#include "lib/os/thread.h"

enum {
	SLICE_US = 5000,     /* between looks at a helper's state */
	REFILL_DIVISOR = 10, /* a budget refills at this fraction of the time that passes */
};

/* Belongs to its caller until it is overdue, and from then on to the list of overdue operations. */
struct operation {
	struct queue link;
	struct path_io_mark mark;    /* listed while it is overdue and not done */
	struct path_io_start *start; /* NULL if it is a call of fn */
	path_io_fn *fn;
	int option;
	struct buf result;
	int error;
	_Atomic enum { ASSIGNED, RUNNING, RETURNED } progress; /* changes without the lock */
	bool is_overdue;
	bool is_done;
	int64_t done_us;
	char path[];
};

/* Helpers never exit, since that would signal children that have set PR_SET_PDEATHSIG. */
struct helper {
	pthread_cond_t assigned;
	struct operation *operation; /* NULL while idle */
	int stat_fd;                 /* its stat file in /proc, or -1 */
};

struct wait_budget {
	int64_t total_us;
	int64_t spent_us;
	int64_t updated_us;
};

static struct {
	pthread_mutex_t lock;
	pthread_cond_t done;
	struct helper helpers[PATH_IO_HELPERS_MAX];
	size_t n_helpers;
	struct queue overdue;
	struct queue marks; /* oldest first */
	atomic_uint recoveries;
	atomic_int exit_code;
} shared = {.lock = PTHREAD_MUTEX_INITIALIZER,
            .done = PTHREAD_COND_INITIALIZER,
            .overdue = {&shared.overdue, &shared.overdue},
            .marks = {&shared.marks, &shared.marks}};

static thread_local struct {
	int64_t budget_us;
	struct wait_budget for_files;
	struct wait_budget for_programs; /* separate, because loading one often waits for a disk */
	struct path_io_history history;
} caller;

/* --- Helpers --------------------------------------------------------------------------------- */

static struct operation *operation_new(const char *path, size_t result_max)
{
	struct operation *op = xcalloc(1, sizeof *op + strlen(path) + 1);

	memcpy(op->path, path, strlen(path) + 1);
	op->mark.path = op->path;
	queue_init(&op->link);
	queue_init(&op->mark.link);
	buf_init(&op->result, result_max);
	return op;
}

static void operation_free(struct operation *op)
{
	queue_remove(&op->link);
	if (op->result.base != NULL) /* it may be a key */
		explicit_bzero(op->result.base, op->result.len);
	buf_close(&op->result);
	free(op);
}

static void finish_operation(struct operation *op)
{
	/* Most errors after a hang only say how it ended. */
	const bool describes_file = op->error == 0 || op->error == ENOENT || op->error == EACCES;

	op->is_done = true;
	op->done_us = thread_now_us();
	if (!op->is_overdue) {
		(void)pthread_cond_broadcast(&shared.done);
		return;
	}
	queue_remove(&op->mark.link);
	shared.recoveries++;
	if (op->start != NULL)
		op->start->release(op->start);
	if (op->fn == NULL || !describes_file)
		operation_free(op);
}

static void *helper_main(void *arg)
{
	struct helper *helper = arg;

	/* The caller must not open it, because a sandbox can hold a lock on /proc. */
	helper->stat_fd = open("/proc/thread-self/stat", O_RDONLY | O_CLOEXEC);
	pthread_mutex_lock(&shared.lock);
	for (;;) {
		struct operation *op;

		while ((op = helper->operation) == NULL)
			(void)pthread_cond_wait(&helper->assigned, &shared.lock);
		pthread_mutex_unlock(&shared.lock);
		op->progress = RUNNING;
		if (op->start != NULL)
			op->start->run(op->start);
		else
			op->error = op->fn(op->path, op->option, &op->result);
		op->progress = RETURNED;
		pthread_mutex_lock(&shared.lock);
		helper->operation = NULL;
		finish_operation(op);
	}
	return NULL;
}

/* Returns NULL if all are busy and no other can be started. */
static struct helper *find_idle_helper(void)
{
	struct helper *added = shared.helpers + shared.n_helpers;
	pthread_t thread;

	for (size_t i = 0; i < shared.n_helpers; i++) {
		if (shared.helpers[i].operation == NULL)
			return &shared.helpers[i];
	}
	if (shared.n_helpers == PATH_IO_HELPERS_MAX)
		return NULL;
	*added = (struct helper){.assigned = PTHREAD_COND_INITIALIZER};
	if (thread_start(&thread, helper_main, added) != 0)
		return NULL;
	(void)pthread_setname_np(thread, PATH_IO_THREAD_NAME);
	(void)pthread_detach(thread);
	shared.n_helpers++;
	return added;
}

void path_io_set_wait_budget(unsigned budget_ms)
{
	caller.budget_us = (int64_t)budget_ms * 1000;
	caller.for_files = (struct wait_budget){.total_us = caller.budget_us};
	caller.for_programs = (struct wait_budget){.total_us = caller.budget_us / 3};
	if (budget_ms == 0)
		return;
	/* A thread cannot start once subprocesses have exhausted the task limit. */
	pthread_mutex_lock(&shared.lock);
	(void)find_idle_helper();
	pthread_mutex_unlock(&shared.lock);
}

/* --- Waiting --------------------------------------------------------------------------------- */

/* A task whose state is unknown counts as sleeping, so that the wait for it ends. */
static bool task_is_sleeping(int stat_fd)
{
	char text[64] = "";
	const char *name_end;

	if (pread(stat_fd, text, sizeof text - 1, 0) <= 0)
		return true;
	name_end = strrchr(text, ')');
	return name_end == NULL || strchr("RTtZ", name_end[2]) == NULL;
}

/* Waiting for a processor does not count, or a busy machine would make healthy files fail. */
static bool is_blocked(const struct helper *helper, const struct operation *op)
{
	char path[32];
	bool is_sleeping;
	int fd;

	if (op->progress != RUNNING || !task_is_sleeping(helper->stat_fd))
		return false;
	if (op->start == NULL)
		return true;
	if (op->start->pid <= 0)
		return false;
	(void)snprintf(path, sizeof path, "/proc/%d/stat", (int)op->start->pid);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	is_sleeping = task_is_sleeping(fd);
	if (fd >= 0)
		(void)close(fd);
	return is_sleeping;
}

/* Return the value of spent_us at which the next operation is overdue. */
static int64_t refill_budget(struct wait_budget *budget)
{
	const int64_t now_us = thread_now_us();

	if (budget->spent_us > budget->total_us)
		budget->spent_us = budget->total_us;
	budget->spent_us -= (now_us - budget->updated_us) / REFILL_DIVISOR;
	if (budget->spent_us < 0)
		budget->spent_us = 0;
	budget->updated_us = now_us;
	return (budget->spent_us + budget->total_us) / 2 + 1;
}

/* With the lock held, run op until it is done or overdue. It is neither if there is no helper. */
static void run_on_helper(struct operation *op, struct wait_budget *budget)
{
	const int64_t limit_us = refill_budget(budget);
	struct helper *helper = find_idle_helper();

	if (helper == NULL)
		return;
	helper->operation = op;
	(void)pthread_cond_signal(&helper->assigned);
	while (!op->is_done && budget->spent_us < limit_us) {
		if (thread_wait_until(&shared.done, &shared.lock, thread_now_us() + SLICE_US))
			continue;
		pthread_mutex_unlock(&shared.lock);
		if (is_blocked(helper, op))
			budget->spent_us += SLICE_US;
		pthread_mutex_lock(&shared.lock);
	}
	if (op->is_done)
		return;
	op->is_overdue = true;
	queue_push(&shared.overdue, &op->link);
	queue_push(&shared.marks, &op->mark.link);
}

/* --- Overdue operations ---------------------------------------------------------------------- */

static void expire_late_results(void)
{
	const int64_t oldest_us = thread_now_us() - (int64_t)PATH_IO_LATE_RESULT_MS * 1000;

	QUEUE_EACH (struct operation, op, &shared.overdue, link) {
		if (op->is_done && op->done_us < oldest_us)
			operation_free(op);
	}
}

static bool is_repetition(const struct operation *op, const struct operation *other)
{
	return op->fn == other->fn && op->option == other->option &&
	       op->result.max == other->result.max && strcmp(op->path, other->path) == 0;
}

static size_t directory_length(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash == NULL ? 0 : (size_t)(slash - path);
}

static bool is_in_same_directory(const struct operation *op, const struct operation *other)
{
	const size_t len = directory_length(op->path);

	return other->fn != NULL && directory_length(other->path) == len &&
	       memcmp(op->path, other->path, len) == 0;
}

static size_t count_blocked(const struct operation *op,
                            bool (*matches)(const struct operation *, const struct operation *))
{
	size_t n = 0;

	QUEUE_EACH (const struct operation, other, &shared.overdue, link) {
		if (!other->is_done && matches(op, other))
			n++;
	}
	return n;
}

/* Return the operation that answers op: an overdue one, or else op itself. */
static const struct operation *reuse_or_run(struct operation *op)
{
	expire_late_results();
	QUEUE_EACH (const struct operation, earlier, &shared.overdue, link) {
		if (is_repetition(op, earlier))
			return earlier;
	}
	/* A directory with a file for each user must not take all helpers. */
	if (count_blocked(op, is_in_same_directory) < PATH_IO_DIRECTORY_HELPERS_MAX)
		run_on_helper(op, &caller.for_files);
	return op;
}

/* --- Operations ------------------------------------------------------------------------------ */

int path_io_run(path_io_fn *fn, const char *path, int option, struct buf *b)
{
	const struct operation *answer;
	struct operation *op;
	int error = ETIMEDOUT;

	if (caller.budget_us == 0)
		return fn(path, option, b);
	op = operation_new(path, b->max);
	op->fn = fn;
	op->option = option;
	pthread_mutex_lock(&shared.lock);
	answer = reuse_or_run(op);
	if (answer->is_done) {
		error = answer->error;
		if (answer->result.len > 0)
			buf_bytes(b, answer->result.base, answer->result.len);
		if (buf_status(b) == ST_OK)
			b->st = buf_status(&answer->result);
	}
	if (error == ETIMEDOUT) {
		caller.history.timeouts++;
		(void)snprintf(caller.history.path, sizeof caller.history.path, "%s", path);
	}
	if (error == ETIMEDOUT || answer != op)
		caller.history.delays++;
	if (!op->is_overdue)
		operation_free(op);
	pthread_mutex_unlock(&shared.lock);
	return error;
}

int path_io_start_process(struct path_io_start *start, const char *name, pid_t *ret_pid)
{
	struct operation *op;
	int error = EINPROGRESS;

	if (caller.budget_us == 0) {
		start->run(start);
		return 0;
	}
	op = operation_new(name, 0);
	op->start = start;
	pthread_mutex_lock(&shared.lock);
	if (count_blocked(op, is_repetition) < PATH_IO_PROGRAM_HELPERS_MAX)
		run_on_helper(op, &caller.for_programs);
	*ret_pid = start->pid;
	if (!op->is_overdue) {
		error = op->is_done ? 0 : ETIMEDOUT;
		operation_free(op);
	}
	pthread_mutex_unlock(&shared.lock);
	return error;
}

static int blocking_stat(const char *path, int flags, struct buf *b)
{
	struct stat info;

	if (fstatat(AT_FDCWD, path, &info, flags) != 0)
		return errno;
	buf_bytes(b, &info, sizeof info);
	return 0;
}

static int stat_with_flags(const char *path, int flags, struct stat *ret)
{
	AUTO_BUF b = buf_with_limit(sizeof *ret);
	const int error = path_io_run(blocking_stat, path, flags, &b);

	if (error != 0)
		return error;
	if (b.len != sizeof *ret)
		return ENOMEM;
	memcpy(ret, b.base, sizeof *ret);
	return 0;
}

int path_io_stat(const char *path, struct stat *ret)
{
	return stat_with_flags(path, 0, ret);
}

int path_io_lstat(const char *path, struct stat *ret)
{
	return stat_with_flags(path, AT_SYMLINK_NOFOLLOW, ret);
}

static int blocking_access(const char *path, int mode, struct buf *b)
{
	(void)b;
	return access(path, mode) == 0 ? 0 : errno;
}

int path_io_access(const char *path, int mode)
{
	AUTO_BUF unused = buf_with_limit(0);

	return path_io_run(blocking_access, path, mode, &unused);
}

static int blocking_realpath(const char *path, int option, struct buf *b)
{
	char resolved[PATH_MAX];

	(void)option;
	if (realpath(path, resolved) == NULL)
		return errno;
	buf_bytes(b, resolved, strlen(resolved));
	return 0;
}

char *path_io_realpath(const char *path)
{
	AUTO_BUF b = buf_with_limit(PATH_MAX);
	const int error = path_io_run(blocking_realpath, path, 0, &b);
	const char *resolved = buf_text(&b);

	if (error == 0 && resolved != NULL)
		return xstrdup(resolved);
	errno = error == 0 ? ENOMEM : error;
	return NULL;
}

static int blocking_list(const char *path, int option, struct buf *b)
{
	DIR *dir = opendir(path);

	(void)option;
	if (dir == NULL)
		return errno;
	for (const struct dirent *file; (file = readdir(dir)) != NULL;)
		buf_bytes(b, file->d_name, strlen(file->d_name) + 1);
	(void)closedir(dir);
	return 0;
}

int path_io_list(const char *path, struct buf *b)
{
	const int error = path_io_run(blocking_list, path, 0, b);

	return buf_status(b) == ST_OK ? error : ENOMEM;
}

const char *path_io_strerror(const char *path, int error)
{
	const bool may_be_hidden = error == ENOENT || error == EACCES;
	const char *obstacle = may_be_hidden ? service_paths_find_obstacle(path) : NULL;

	if (obstacle != NULL)
		return obstacle;
	return error == ETIMEDOUT ? PATH_IO_NOT_RESPONDING : strerror(error);
}

const struct path_io_history *path_io_history(void)
{
	return &caller.history;
}

unsigned path_io_recoveries(void)
{
	return shared.recoveries;
}

/* --- Reporting hangs ------------------------------------------------------------------------- */

void path_io_enter(struct path_io_mark *mark, const char *path)
{
	*mark = (struct path_io_mark){.path = path, .delays_exit = true};
	queue_init(&mark->link);
	pthread_mutex_lock(&shared.lock);
	queue_push(&shared.marks, &mark->link);
	pthread_mutex_unlock(&shared.lock);
}

void path_io_leave(struct path_io_mark *mark)
{
	pthread_mutex_lock(&shared.lock);
	queue_remove(&mark->link);
	pthread_mutex_unlock(&shared.lock);
}

static bool age_marks(bool only_delaying_exit, char ret_oldest[PATH_IO_NAME_MAX])
{
	bool found = false;

	pthread_mutex_lock(&shared.lock);
	expire_late_results();
	QUEUE_EACH (struct path_io_mark, mark, &shared.marks, link) {
		if (only_delaying_exit && !mark->delays_exit)
			continue;
		if (++mark->age_s < PATH_IO_HANG_S || found)
			continue;
		(void)snprintf(ret_oldest, PATH_IO_NAME_MAX, "%s", mark->path);
		found = true;
	}
	pthread_mutex_unlock(&shared.lock);
	return found;
}

bool path_io_find_hang(char ret[PATH_IO_NAME_MAX])
{
	return age_marks(false, ret);
}

static void *exit_watch_main(void *arg)
{
	char path[PATH_IO_NAME_MAX];
	int code;

	(void)arg;
	do {
		(void)sleep(1);
		code = shared.exit_code;
	} while (code < 0 || !age_marks(true, path));
	_exit(code);
}

void path_io_exit_on_hang(int exit_code)
{
	static bool is_watching;
	pthread_t thread;

	shared.exit_code = exit_code;
	if (exit_code < 0 || is_watching || thread_start(&thread, exit_watch_main, NULL) != 0)
		return;
	(void)pthread_detach(thread);
	is_watching = true;
}
