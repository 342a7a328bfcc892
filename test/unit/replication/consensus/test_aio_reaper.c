#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "disk_node.h"
#include "replication/consensus/aio_reaper.h"
#include "testing.h"

/* Fake kernel in which destroying an AIO context blocks until the test grants a permit. */
static struct {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	unsigned permits;
	unsigned started;
	unsigned done;
	unsigned long last_id;
} kernel = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

static void slow_destroy(unsigned long id)
{
	pthread_mutex_lock(&kernel.lock);
	kernel.started++;
	pthread_cond_broadcast(&kernel.changed);
	while (kernel.permits == 0)
		pthread_cond_wait(&kernel.changed, &kernel.lock);
	kernel.permits--;
	kernel.done++;
	kernel.last_id = id;
	pthread_mutex_unlock(&kernel.lock);
}

static void grant_permits(unsigned n)
{
	pthread_mutex_lock(&kernel.lock);
	kernel.permits += n;
	pthread_cond_broadcast(&kernel.changed);
	pthread_mutex_unlock(&kernel.lock);
}

static void await_destroy_calls(unsigned n)
{
	pthread_mutex_lock(&kernel.lock);
	while (kernel.started < n)
		pthread_cond_wait(&kernel.changed, &kernel.lock);
	pthread_mutex_unlock(&kernel.lock);
}

static void init_reaper(struct aio_reaper *c)
{
	static const struct aio_reaper empty = {.lock = PTHREAD_MUTEX_INITIALIZER,
	                                        .wake = PTHREAD_COND_INITIALIZER,
	                                        .destroy = slow_destroy};

	*c = empty;
	kernel.permits = kernel.started = kernel.done = 0;
	kernel.last_id = 0;
}

TEST(idle_context_is_destroyed_in_background_and_stop_waits)
{
	struct aio_reaper c;

	init_reaper(&c);
	aio_reaper_start(&c);
	aio_reaper_track(&c, 7);
	aio_reaper_on_submit(&c, 7, 2);
	aio_reaper_on_complete(&c, 7, 1);
	aio_reaper_on_complete(&c, 7, 1);
	assert_true(aio_reaper_defer_destroy(&c, 7));
	await_destroy_calls(1);
	assert_int_equal(kernel.done, 0);
	grant_permits(1);
	aio_reaper_stop(&c);
	assert_int_equal(kernel.done, 1);
	assert_int_equal(kernel.last_id, 7);
	assert_int_equal(c.destroyed, 1);
}

TEST(busy_context_is_destroyed_synchronously)
{
	struct aio_reaper c;

	init_reaper(&c);
	aio_reaper_start(&c);
	aio_reaper_track(&c, 7);
	aio_reaper_on_submit(&c, 7, 2);
	aio_reaper_on_complete(&c, 7, 1);
	assert_false(aio_reaper_defer_destroy(&c, 7));
	aio_reaper_stop(&c);
	assert_int_equal(kernel.started, 0);
}

TEST(untracked_context_is_destroyed_synchronously)
{
	struct aio_reaper c;

	init_reaper(&c);
	aio_reaper_start(&c);
	aio_reaper_on_submit(&c, 7, 1);
	aio_reaper_on_complete(&c, 7, 1);
	assert_false(aio_reaper_defer_destroy(&c, 7));
	aio_reaper_stop(&c);
}

TEST(destroy_is_not_deferred_without_reaper_thread)
{
	struct aio_reaper c;

	init_reaper(&c);
	aio_reaper_track(&c, 7);
	assert_false(aio_reaper_defer_destroy(&c, 7));
	aio_reaper_start(&c);
	aio_reaper_stop(&c);
	aio_reaper_track(&c, 8);
	assert_false(aio_reaper_defer_destroy(&c, 8));
}

/* The kernel may reuse a context ID as soon as it starts destroying the context. */
TEST(reused_id_is_a_new_context)
{
	struct aio_reaper c;

	init_reaper(&c);
	aio_reaper_start(&c);
	aio_reaper_track(&c, 7);
	aio_reaper_on_submit(&c, 7, 1);
	assert_false(aio_reaper_defer_destroy(&c, 7));
	aio_reaper_track(&c, 7);
	assert_true(aio_reaper_defer_destroy(&c, 7));
	await_destroy_calls(1);
	aio_reaper_track(&c, 7);
	aio_reaper_on_submit(&c, 7, 1);
	assert_false(aio_reaper_defer_destroy(&c, 7));
	grant_permits(1);
	aio_reaper_stop(&c);
	assert_int_equal(kernel.done, 1);
}

TEST(destroy_is_synchronous_when_queue_is_full)
{
	struct aio_reaper c;

	init_reaper(&c);
	aio_reaper_start(&c);
	aio_reaper_track(&c, 1);
	assert_true(aio_reaper_defer_destroy(&c, 1));
	await_destroy_calls(1);
	for (unsigned long id = 2; id <= AIO_REAPER_QUEUE_MAX + 2; id++) {
		aio_reaper_track(&c, id);
		assert_int_equal(aio_reaper_defer_destroy(&c, id), id <= AIO_REAPER_QUEUE_MAX + 1);
	}
	grant_permits(AIO_REAPER_QUEUE_MAX + 1);
	aio_reaper_stop(&c);
	assert_int_equal(kernel.done, AIO_REAPER_QUEUE_MAX + 1);
	assert_int_equal(kernel.last_id, AIO_REAPER_QUEUE_MAX + 1);
}

TEST(destroy_is_synchronous_when_tracking_table_is_full)
{
	struct aio_reaper c;

	init_reaper(&c);
	aio_reaper_start(&c);
	for (unsigned long id = 1; id <= AIO_CONTEXTS_MAX + 1; id++)
		aio_reaper_track(&c, id);
	assert_false(aio_reaper_defer_destroy(&c, AIO_CONTEXTS_MAX + 1));
	assert_true(aio_reaper_defer_destroy(&c, 1));
	aio_reaper_track(&c, AIO_CONTEXTS_MAX + 1);
	grant_permits(2);
	assert_true(aio_reaper_defer_destroy(&c, AIO_CONTEXTS_MAX + 1));
	aio_reaper_stop(&c);
	assert_int_equal(kernel.done, 2);
}

TEST(the_thread_runs_until_the_last_user_stops)
{
	struct aio_reaper c;

	init_reaper(&c);
	grant_permits(2);
	aio_reaper_start(&c);
	aio_reaper_start(&c);
	aio_reaper_stop(&c);
	aio_reaper_track(&c, 7);
	assert_true(aio_reaper_defer_destroy(&c, 7));
	aio_reaper_stop(&c);
	assert_int_equal(kernel.done, 1);
	aio_reaper_start(&c);
	aio_reaper_track(&c, 8);
	assert_true(aio_reaper_defer_destroy(&c, 8));
	aio_reaper_stop(&c);
	assert_int_equal(kernel.last_id, 8);
}

TEST(other_syscalls_pass_through_result_and_errno)
{
	struct utsname name;
	uint8_t bytes[16] = {0};
	const uint8_t zeros[sizeof bytes] = {0};

	assert_int_equal(syscall(SYS_getpid), getpid());
	assert_int_equal(syscall(SYS_uname, &name), 0);
	assert_string_equal(name.sysname, "Linux");
	assert_int_equal(syscall(SYS_getrandom, bytes, sizeof bytes, 0), sizeof bytes);
	assert_memory_not_equal(bytes, zeros, sizeof bytes);
	errno = 0;
	assert_int_equal(syscall(SYS_close, -1), -1);
	assert_int_equal(errno, EBADF);
	errno = 77;
	assert_true(syscall(SYS_gettid) > 0);
	assert_int_equal(errno, 77);
}

TEST(all_six_arguments_reach_the_kernel)
{
	char dir[DISK_DIR_MAX];
	char path[DISK_DIR_MAX + 8];
	char copy[4] = "";
	off_t from = 2;
	off_t to = 1;
	int in;
	int out;

	disk_dir_make(dir);
	snprintf(path, sizeof path, "%s/in", dir);
	in = open(path, O_RDWR | O_CREAT, 0600);
	snprintf(path, sizeof path, "%s/out", dir);
	out = open(path, O_RDWR | O_CREAT, 0600);
	assert_int_equal(write(in, "abcdef", 6), 6);
	assert_int_equal(syscall(SYS_copy_file_range, in, &from, out, &to, (size_t)3, 0U), 3);
	assert_int_equal(pread(out, copy, 3, 1), 3);
	assert_string_equal(copy, "cde");
	errno = 0;
	assert_int_equal(syscall(SYS_copy_file_range, in, &from, out, &to, (size_t)3, ~0U), -1);
	assert_int_equal(errno, EINVAL);
	close(in);
	close(out);
	disk_dir_remove(dir);
}

/* Submit one 512-byte write to fd on ctx. Returns the result of io_submit(). */
static int submit_write(aio_context_t ctx, int fd)
{
	static char bytes[512];
	struct iocb write = {.aio_lio_opcode = IOCB_CMD_PWRITE,
	                     .aio_fildes = (uint32_t)fd,
	                     .aio_buf = (uintptr_t)bytes,
	                     .aio_nbytes = sizeof bytes};
	struct iocb *writes[] = {&write};

	return (int)syscall(SYS_io_submit, ctx, 1L, writes);
}

static int new_file(const char *dir)
{
	char path[DISK_DIR_MAX + 8];

	snprintf(path, sizeof path, "%s/file", dir);
	return open(path, O_RDWR | O_CREAT, 0600);
}

TEST(real_destroy_is_deferred_once_completions_are_fetched)
{
	const uint64_t before = aio_reaper_global()->destroyed;
	char dir[DISK_DIR_MAX];
	struct io_event event;
	aio_context_t busy = 0;
	aio_context_t idle = 0;
	int fd;

	disk_dir_make(dir);
	fd = new_file(dir);
	aio_reaper_start(aio_reaper_global());
	assert_int_equal(syscall(SYS_io_setup, 1U, &busy), 0);
	assert_int_equal(syscall(SYS_io_setup, 1U, &idle), 0);
	assert_int_equal(submit_write(busy, fd), 1);
	assert_int_equal(submit_write(idle, fd), 1);
	assert_int_equal(syscall(SYS_io_getevents, idle, 1L, 1L, &event, NULL), 1);
	assert_int_equal(event.res, 512);
	assert_int_equal(syscall(SYS_io_destroy, busy), 0);
	assert_int_equal(syscall(SYS_io_destroy, idle), 0);
	errno = 0;
	assert_int_equal(syscall(SYS_io_destroy, busy), -1);
	assert_int_equal(errno, EINVAL);
	aio_reaper_stop(aio_reaper_global());
	assert_int_equal(syscall(SYS_io_destroy, idle), -1);
	assert_int_equal(aio_reaper_global()->destroyed, before + 1);
	close(fd);
	disk_dir_remove(dir);
}

TEST(rejected_submission_is_not_counted_as_in_flight)
{
	const uint64_t before = aio_reaper_global()->destroyed;
	aio_context_t ctx = 0;

	aio_reaper_start(aio_reaper_global());
	assert_int_equal(syscall(SYS_io_setup, 1U, &ctx), 0);
	errno = 0;
	assert_int_equal(submit_write(ctx, -1), -1);
	assert_int_equal(errno, EBADF);
	assert_int_equal(syscall(SYS_io_submit, ctx, -1L, &ctx), -1);
	assert_int_equal(errno, EINVAL);
	assert_int_equal(syscall(SYS_io_destroy, ctx), 0);
	aio_reaper_stop(aio_reaper_global());
	assert_int_equal(aio_reaper_global()->destroyed, before + 1);
}

/* Verify that the linker routes libraft's system calls through the syscall() override. */
TEST(libraft_contexts_are_destroyed_in_background)
{
	const uint64_t before = aio_reaper_global()->destroyed;
	char dir[DISK_DIR_MAX];
	struct disk_group g;
	const char *reason = "";

	disk_dir_make(dir);
	disk_group_init(&g, 1, dir);
	assert_int_equal(disk_node_start(&g, 0, &reason), ST_OK);
	while (disk_group_leader(&g) < 0)
		disk_group_run_once(&g);
	assert_int_equal(aio_reaper_global()->n_tracked, 1);
	disk_group_close(&g);
	assert_int_equal(aio_reaper_global()->n_tracked, 0);
	assert_true(aio_reaper_global()->destroyed > before);
	disk_dir_remove(dir);
}
