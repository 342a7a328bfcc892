#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "disk_node.h"
#include "lib/base/prng.h"
#include "replication/consensus/disk_format.h"
#include "testing.h"

enum { ITERATIONS_MAX = 20000, KILLS = 24, DEPTH = 8 };

static unsigned done_ok;

static void count_committed(struct disk_node *node, uint64_t tag, enum status st)
{
	(void)node;
	(void)tag;
	done_ok += st == ST_OK;
}

static unsigned elect_leader(struct disk_group *g)
{
	unsigned iterations = 0;

	while (disk_group_leader(g) < 0 && iterations++ < ITERATIONS_MAX)
		disk_group_run_once(g);
	assert_true(disk_group_leader(g) >= 0);
	return (unsigned)disk_group_leader(g);
}

TEST(three_nodes_on_disks_elect_propose_and_apply)
{
	char dir[DISK_DIR_MAX];
	struct disk_group g;
	struct disk_node *leader;
	const char *reason = "";
	unsigned iterations = 0;
	uint32_t i;

	disk_dir_make(dir);
	disk_group_init(&g, 3, dir);
	for (i = 0; i < 3; i++)
		assert_int_equal(disk_node_start(&g, i, &reason), ST_OK);
	leader = &g.nodes[elect_leader(&g)];
	leader->on_proposal_done = count_committed;
	done_ok = 0;
	for (i = 0; i < 200; i++)
		assert_int_equal(disk_node_create_session(leader, i, i), ST_OK);
	while (done_ok < 200 && iterations++ < ITERATIONS_MAX)
		disk_group_run_once(&g);
	assert_int_equal(done_ok, 200);
	while ((store_session_count(g.nodes[0].store) < 200 ||
	        store_session_count(g.nodes[1].store) < 200 ||
	        store_session_count(g.nodes[2].store) < 200) &&
	       iterations++ < ITERATIONS_MAX)
		disk_group_run_once(&g);
	assert_true(store_digest(g.nodes[0].store) == store_digest(g.nodes[1].store));
	assert_true(store_digest(g.nodes[0].store) == store_digest(g.nodes[2].store));
	disk_group_close(&g);
	disk_dir_remove(dir);
}

/* Pipe from the child process to the test. The child verifies that all previously acknowledged
 * sessions exist and sends 'V'. It then creates sessions until it is killed, sending the four-byte
 * number of each acknowledged one. */
static int acknowledge_fd;

static void acknowledge(struct disk_node *node, uint64_t tag, enum status st)
{
	const uint32_t number = (uint32_t)tag;

	(void)node;
	if (st != ST_OK || write(acknowledge_fd, &number, sizeof number) != sizeof number)
		_exit(4);
	done_ok++;
}

static void run_child(const char *dir, const uint8_t *seen, uint32_t next, int fd)
{
	struct disk_group g;
	const char *reason = "";
	uint32_t i;
	uint32_t sent = 0;

	acknowledge_fd = fd;
	done_ok = 0;
	disk_group_init(&g, 1, dir);
	g.config.snapshot_threshold = 64;
	g.config.snapshot_trailing = 16;
	if (disk_node_start(&g, 0, &reason) != ST_OK) {
		fprintf(stderr, "# start: %s\n", reason);
		_exit(2);
	}
	(void)elect_leader(&g);
	for (i = 1; i <= next; i++) {
		if (seen[i] && !disk_node_has_session(&g.nodes[0], i))
			_exit(3);
	}
	if (write(fd, "V", 1) != 1)
		_exit(4);
	g.nodes[0].on_proposal_done = acknowledge;
	/* Skip numbers that the previous child may have committed without acknowledging them. */
	next += DEPTH + 1;
	for (;;) {
		while (sent - done_ok < DEPTH) {
			if (disk_node_create_session(&g.nodes[0], next, next) != ST_OK)
				_exit(5);
			consensus_flush(g.nodes[0].consensus);
			next++;
			sent++;
		}
		disk_group_run_once(&g);
	}
}

/* Kill the child after n acknowledgments and drain its pipe, marking each number in seen. Returns
 * the highest number. */
static uint32_t kill_after(pid_t pid, int fd, unsigned n, uint8_t *seen, size_t size)
{
	uint32_t highest = 0;
	uint32_t number;
	unsigned got = 0;
	char proof = 0;

	assert_int_equal(read(fd, &proof, 1), 1);
	assert_int_equal(proof, 'V');
	while (read(fd, &number, sizeof number) == sizeof number) {
		assert_true(number < size);
		seen[number] = 1;
		highest = number;
		if (++got == n)
			kill(pid, SIGKILL);
	}
	return highest;
}

TEST(held_appends_are_written_on_submit_or_release)
{
	char dir[DISK_DIR_MAX];
	struct disk_group g;
	struct disk_node *node;
	const char *reason = "";
	unsigned iterations;

	disk_dir_make(dir);
	disk_group_init(&g, 1, dir);
	assert_int_equal(disk_node_start(&g, 0, &reason), ST_OK);
	node = &g.nodes[elect_leader(&g)];
	node->on_proposal_done = count_committed;
	done_ok = 0;
	storage_defer_writes(node->storage, true);
	assert_int_equal(disk_node_create_session(node, 1, 1), ST_OK);
	consensus_flush(node->consensus);
	for (iterations = 0; iterations < 200; iterations++)
		disk_group_run_once(&g);
	assert_int_equal(done_ok, 0);
	storage_submit(node->storage);
	for (iterations = 0; done_ok < 1 && iterations < ITERATIONS_MAX; iterations++)
		disk_group_run_once(&g);
	assert_int_equal(done_ok, 1);
	assert_int_equal(disk_node_create_session(node, 2, 2), ST_OK);
	consensus_flush(node->consensus);
	storage_defer_writes(node->storage, false);
	for (iterations = 0; done_ok < 2 && iterations < ITERATIONS_MAX; iterations++)
		disk_group_run_once(&g);
	assert_int_equal(done_ok, 2);
	disk_group_close(&g);
	disk_dir_remove(dir);
}

TEST(acknowledged_writes_survive_sigkill)
{
	static uint8_t seen[1 << 20];
	const struct disk_node *node;
	struct prng prng = {4711};
	char dir[DISK_DIR_MAX];
	struct disk_group g;
	const char *reason = "";
	uint32_t next = 1;
	uint32_t i;
	unsigned round;

	disk_dir_make(dir);
	for (round = 0; round < KILLS; round++) {
		uint32_t highest;
		int status;
		int fds[2];
		pid_t pid;

		assert_int_equal(pipe(fds), 0);
		pid = fork();
		assert_true(pid >= 0);
		if (pid == 0) {
			close(fds[0]);
			run_child(dir, seen, next, fds[1]);
		}
		close(fds[1]);
		highest =
		    kill_after(pid, fds[0], (unsigned)prng_range(&prng, 1, 150), seen, sizeof seen);
		close(fds[0]);
		assert_int_equal(waitpid(pid, &status, 0), pid);
		assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
		next = highest > next ? highest : next;
	}
	disk_group_init(&g, 1, dir);
	assert_int_equal(disk_node_start(&g, 0, &reason), ST_OK);
	(void)elect_leader(&g);
	node = &g.nodes[0];
	for (i = 1; i <= next; i++) {
		if (seen[i] && !disk_node_has_session(node, i))
			fail_msg("%u was acknowledged and is gone", i);
	}
	print_message("# %u kills, highest acknowledged %u\n", KILLS, next);
	disk_group_close(&g);
	disk_dir_remove(dir);
}

/* Create n sessions on a single node. `snapshot` is the snapshot threshold in entries; at most one
 * snapshot is taken. */
static void populate_log(const char *dir, unsigned n, unsigned snapshot)
{
	struct disk_group g;
	const char *reason = "";
	unsigned iterations = 0;
	uint32_t i;

	disk_group_init(&g, 1, dir);
	g.config.snapshot_threshold = snapshot;
	g.config.snapshot_trailing = 5;
	assert_int_equal(disk_node_start(&g, 0, &reason), ST_OK);
	(void)elect_leader(&g);
	g.nodes[0].on_proposal_done = count_committed;
	for (i = 0; i < n; i++) {
		done_ok = 0;
		assert_int_equal(disk_node_create_session(&g.nodes[0], i, i), ST_OK);
		while (done_ok == 0 && iterations++ < ITERATIONS_MAX)
			disk_group_run_once(&g);
	}
	/* Wait for the snapshot: an unfinished one leaves chunks that are never loaded. */
	while (snapshot <= n && consensus_get_snapshot_stats(g.nodes[0].consensus)->count == 0 &&
	       iterations++ < ITERATIONS_MAX)
		disk_group_run_once(&g);
	disk_group_close(&g);
}

/* Store in ret the lexically last file name in dir/sub that starts with prefix and contains part,
 * ignoring .meta files. */
static void find_file_in(const char *dir, const char *sub, const char *prefix, const char *part,
                         char ret[256])
{
	char path[DISK_DIR_MAX + 32];
	struct dirent *entry;
	DIR *d;

	snprintf(path, sizeof path, "%s/%s", dir, sub);
	d = opendir(path);
	assert_non_null(d);
	ret[0] = '\0';
	while ((entry = readdir(d)) != NULL) {
		if (strncmp(entry->d_name, prefix, strlen(prefix)) == 0 &&
		    strstr(entry->d_name, part) != NULL && strstr(entry->d_name, ".meta") == NULL &&
		    strcmp(entry->d_name, ret) > 0)
			snprintf(ret, 256, "%.250s", entry->d_name);
	}
	closedir(d);
	assert_true(ret[0] != '\0');
}

static void find_file(const char *dir, const char *prefix, const char *part, char ret[256])
{
	find_file_in(dir, "0", prefix, part, ret);
}

static int open_file(const char *dir, const char *name)
{
	char path[DISK_DIR_MAX + 400];
	int fd;

	snprintf(path, sizeof path, "%s/0/%s", dir, name);
	fd = open(path, O_RDWR);
	assert_true(fd >= 0);
	return fd;
}

static void flip_bit(const char *dir, const char *name, off_t at)
{
	uint8_t byte;
	int fd = open_file(dir, name);

	assert_int_equal(pread(fd, &byte, 1, at), 1);
	byte ^= 0x10;
	assert_int_equal(pwrite(fd, &byte, 1, at), 1);
	close(fd);
}

static enum status restart_node(const char *dir, char ret_reason[400])
{
	struct disk_group g;
	const char *reason = "";
	enum status st;

	disk_group_init(&g, 1, dir);
	st = disk_node_start(&g, 0, &reason);
	snprintf(ret_reason, 400, "%s", reason);
	disk_group_close(&g);
	return st;
}

TEST(torn_open_segment_is_truncated_and_loaded)
{
	char from[DISK_DIR_MAX + 300];
	char to[DISK_DIR_MAX + 300];
	char dir[DISK_DIR_MAX];
	uint8_t garbage[64];
	struct stat before;
	char name[256];
	char reason[400];
	int fd;

	disk_dir_make(dir);
	populate_log(dir, 20, 1000);
	/* Simulate a crash: the segment is still open and its last write is incomplete. */
	find_file(dir, "000", "-", name);
	fd = open_file(dir, name);
	memset(garbage, 0x5a, sizeof garbage);
	assert_int_equal(fstat(fd, &before), 0);
	assert_int_equal(pwrite(fd, garbage, sizeof garbage, before.st_size), sizeof garbage);
	assert_int_equal(ftruncate(fd, SEGMENT_BYTES_MAX), 0); /* preallocated size */
	close(fd);
	snprintf(from, sizeof from, "%s/0/%s", dir, name);
	snprintf(to, sizeof to, "%s/0/open-9", dir);
	assert_int_equal(rename(from, to), 0);
	assert_int_equal(restart_node(dir, reason), ST_OK);
	disk_dir_remove(dir);
}

TEST(corrupt_closed_segment_is_named_in_error)
{
	char dir[DISK_DIR_MAX];
	char name[256];
	char reason[400];
	int fd;

	disk_dir_make(dir);
	populate_log(dir, 20, 1000);
	find_file(dir, "000", "-", name);
	flip_bit(dir, name, 200);
	assert_int_equal(restart_node(dir, reason), ST_CORRUPT);
	assert_non_null(strstr(reason, name));
	flip_bit(dir, name, 200);
	assert_int_equal(restart_node(dir, reason), ST_OK);
	fd = open_file(dir, name);
	assert_int_equal(ftruncate(fd, 100), 0);
	close(fd);
	assert_int_equal(restart_node(dir, reason), ST_CORRUPT);
	assert_non_null(strstr(reason, name));
	disk_dir_remove(dir);
}

TEST(corrupt_snapshot_is_named_in_error)
{
	char dir[DISK_DIR_MAX];
	char name[256];
	char reason[400];

	disk_dir_make(dir);
	populate_log(dir, 60, 40);
	find_file(dir, "snapshot-", "-", name);
	flip_bit(dir, name, 40);
	assert_int_equal(restart_node(dir, reason), ST_CORRUPT);
	/* libraft does not report the timestamp at the end of the name. */
	*strrchr(name, '-') = '\0';
	assert_non_null(strstr(reason, name));
	disk_dir_remove(dir);
}

TEST(corrupt_or_missing_chunk_is_named_in_error)
{
	char path[DISK_DIR_MAX + 400];
	char dir[DISK_DIR_MAX];
	char name[256];
	char file[300];
	char reason[400];

	disk_dir_make(dir);
	populate_log(dir, 60, 40);
	find_file_in(dir, "0/state", "chunk-0000-", "", name);
	snprintf(file, sizeof file, "state/%s", name);
	flip_bit(dir, file, 20);
	assert_int_equal(restart_node(dir, reason), ST_CORRUPT);
	assert_non_null(strstr(reason, name));
	flip_bit(dir, file, 20);
	assert_int_equal(restart_node(dir, reason), ST_OK);
	snprintf(path, sizeof path, "%s/0/%s", dir, file);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(restart_node(dir, reason), ST_CORRUPT);
	assert_non_null(strstr(reason, name));
	disk_dir_remove(dir);
}

TEST(interrupted_bootstrap_is_retried)
{
	static const uint8_t half[32] = {[0] = 1, [8] = 1, [16] = 1};
	char path[DISK_DIR_MAX + 32];
	char dir[DISK_DIR_MAX];
	int fd;

	disk_dir_make(dir);
	snprintf(path, sizeof path, "%s/0", dir);
	assert_int_equal(mkdir(path, 0700), 0);
	snprintf(path, sizeof path, "%s/0/metadata1", dir);
	fd = open(path, O_CREAT | O_WRONLY, 0600);
	assert_int_equal(write(fd, half, sizeof half), sizeof half);
	close(fd);
	populate_log(dir, 3, 1000);
	disk_dir_remove(dir);
}
