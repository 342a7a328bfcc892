/* Detects two storage failures that produce no I/O error. Files deleted while the node is running
 * still accept writes, but are lost when it stops. An unreachable file server or a hung device
 * blocks writes, possibly forever. */
#include "node/watch/data_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/limits.h"
#include "node/node_internal.h"
#include "replication/cluster/remedies.h"

enum {
	TEST_WRITE_INTERVAL_US = 5000000, /* interval between test writes on an idle disk */
	TICK_GAP_MAX_US = 200000,         /* a longer gap may mean that the process was paused */
	STALL_THRESHOLD_US = 1000000,     /* beyond healthy latency: stop waiting for the disk */
	STALL_ALARM_US = 3000000,         /* no longer transient: raise the alarm */
	SLOW_WRITE_US = 150000,
	/* Healthy disks stall now and then, so the alarm needs an unbroken series of slow writes.
	 */
	SLOW_ALARM_WRITES = 8,
	SLOW_ALARM_US = 10000000,
};

/* Force a harmless disk write by updating the directory's timestamps. Errors are ignored, because
 * only completion matters. */
static void touch_directory(const char *dir)
{
	const int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return;
	if (futimens(fd, NULL) == 0)
		(void)fsync(fd);
	(void)close(fd);
}

/* Probe the data directory. Runs on a worker thread because the file system may hang. Only ENOENT
 * and ENOTDIR count as missing. */
static void probe_data_dir(void *arg)
{
	struct node *n = arg;
	char path[CONFIG_PATH_MAX + 16];
	struct stat st;
	const int64_t start_us = node_now_us(NULL);

	(void)snprintf(path, sizeof path, "%s/identity", n->config->data_dir);
	n->data_watch.probe_missing = stat(path, &st) != 0 && (errno == ENOENT || errno == ENOTDIR);
	if (n->data_watch.probe_writes && !n->data_watch.probe_missing)
		touch_directory(n->config->data_dir);
	n->data_watch.probe_us = node_now_us(NULL) - start_us;
}

/* Only test writes count, because the latency of a log write includes that of a busy event loop. */
static void update_slow_disk_alarm(struct node *n)
{
	struct data_watch *w = &n->data_watch;
	const int64_t now_us = node_now_us(NULL);
	char detail[ALARM_TEXT_MAX];

	if (w->probe_us < SLOW_WRITE_US) {
		w->slow_writes = 0;
		node_set_alarm(n, ALARM_SLOW_DISK, NULL);
		return;
	}
	if (w->slow_writes++ == 0)
		w->slow_since_us = now_us;
	if (w->slow_writes < SLOW_ALARM_WRITES || now_us - w->slow_since_us < SLOW_ALARM_US)
		return;
	(void)snprintf(
	    detail, sizeof detail,
	    "a durable write by %.100s to %.140s takes %lld ms, which delays calls and elections. "
	    "Check the disk's throttling and other processes that write to it",
	    n->config->node_name, n->config->data_dir, (long long)(w->probe_us / 1000));
	node_set_alarm(n, ALARM_SLOW_DISK, detail);
}

static void on_probe_done(void *arg)
{
	struct node *n = arg;
	char text[ALARM_TEXT_MAX];
	struct core_event ev = {.type = CORE_EV_ALARM, .alarm = ALARM_DATA_DIR_MISSING, .peer = ""};

	n->data_watch.probing = false;
	n->data_watch.test_writes += n->data_watch.probe_writes;
	if (n->data_watch.probe_writes && !n->stopping)
		update_slow_disk_alarm(n);
	/* A node that is stopping may be about to move its own data aside. */
	if (n->stopping || n->data_watch.probe_missing == n->data_watch.dir_missing)
		return;
	n->data_watch.dir_missing = n->data_watch.probe_missing;
	core_set_disk_lost(n->core, n->data_watch.dir_missing);
	ev.up = n->data_watch.dir_missing;
	ev.text = text;
	(void)snprintf(text, sizeof text,
	               ev.up ? "%s: %.140s was deleted or moved; %.100s will lose its data when it "
	                       "stops. " REMEDY_DATA_DIR_MISSING("%.100s")
	                     : "%s",
	               alarm_title(ALARM_DATA_DIR_MISSING), n->config->data_dir,
	               n->config->node_name, n->config->node_name, n->config->node_name);
	node_on_core_event(n, &ev);
}

void data_watch_probe(struct node *n)
{
	struct data_watch *w = &n->data_watch;
	const int64_t now_us = node_now_us(NULL);
	bool busy;
	const uint64_t log_writes = storage_write_count(n->storage, &busy);

	if (!n->running || n->stopping || w->probing)
		return;
	w->probe_writes =
	    log_writes == w->log_writes && now_us - w->last_write_us >= TEST_WRITE_INTERVAL_US;
	if (storage_take_slowest_us(n->storage) >= SLOW_WRITE_US || w->slow_writes > 0)
		w->probe_writes = true;
	if (w->probe_writes || log_writes != w->log_writes)
		w->last_write_us = now_us;
	w->log_writes = log_writes;
	w->probing = loop_queue_work(n->loop, probe_data_dir, on_probe_done, n) == ST_OK;
}

static void set_disk_stall_alarm(struct node *n, bool stalled)
{
	char text[ALARM_TEXT_MAX];
	struct core_event ev = {.type = CORE_EV_ALARM,
	                        .alarm = ALARM_DISK_HANGS,
	                        .peer = "",
	                        .up = stalled,
	                        .text = text};

	n->data_watch.disk_stalled = stalled;
	(void)snprintf(text, sizeof text,
	               stalled ? "%s: writes by %.100s to %.200s are not completing; the node "
	                         "cannot lead or vote until they do. " REMEDY_DISK_HUNG
	                       : "%s",
	               alarm_title(ALARM_DISK_HANGS), n->config->node_name, n->config->data_dir);
	node_on_core_event(n, &ev);
}

/* Stall time accumulates only while the loop runs, because a paused process cannot observe I/O
 * completions. */
void data_watch_tick(struct node *n, int64_t now_us)
{
	struct data_watch *w = &n->data_watch;
	const int64_t elapsed_us = now_us - w->last_tick_us;
	bool busy;
	const uint64_t completed = storage_write_count(n->storage, &busy) + w->test_writes;

	w->last_tick_us = now_us;
	/* A write that is waiting for free space does not indicate an unresponsive disk. */
	busy = busy && !core_raft_view(n->core)->disk_low;
	if (completed != w->completed_writes || (!busy && !w->probing))
		w->stalled_us = 0;
	else
		w->stalled_us += elapsed_us < TICK_GAP_MAX_US ? elapsed_us : TICK_GAP_MAX_US;
	w->completed_writes = completed;
	core_set_disk_stalled(n->core, w->stalled_us >= STALL_THRESHOLD_US);
	if ((w->stalled_us >= STALL_ALARM_US) != w->disk_stalled && !n->stopping)
		set_disk_stall_alarm(n, !w->disk_stalled);
}
