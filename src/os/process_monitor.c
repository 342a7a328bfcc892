#include "os/process_monitor.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#include "os/thread.h"

enum {
	FAST_INTERVAL_MS = 25,
	CHECK_INTERVAL_MS = 50, /* for free memory, which is much cheaper to read than a pass */
	NORMAL_INTERVAL_MS = 1000,
	FREE_MEMORY_DROP = 16 << 20, /* bytes; a larger drop triggers a pass */
	TASK_GROWTH_DIVISOR = 8,     /* so does this fraction of the task limit in new tasks */
	REST_FACTOR = 4,             /* rest this many times the CPU time of a pass */
	ANCESTORS_MAX = 64,          /* generations that one pass follows */
	PROC_FILE_MAX = 8192,        /* bytes read of a file */
	DESCRIPTORS_MAX = 16384,     /* examined in one pass, so that no process can delay it */
	MEMORY_FILES_MAX = 64, /* per process; duplicate descriptors of further ones count again */
};

/* Fields of proc_pid_stat(5). */
enum {
	STAT_PPID = 4,
	STAT_PGRP,
	STAT_UTIME = 14,
	STAT_STIME,
	STAT_THREADS = 20,
	STAT_STARTTIME = 22
};

/* A process on the host. Unrelated processes are remembered so that they are read only once. */
struct entry {
	struct process_sample sample; /* root is 0 for an unrelated process */
	pid_t parent;
	pid_t group;
	uint64_t start_time; /* distinguishes processes with the same PID */
	uint64_t cpu_ticks;
	uint64_t waits;       /* voluntary context switches */
	uint64_t file_memory; /* bytes in the memory files that it has open */
	bool files_current;   /* it has not run since file_memory was measured */
	bool uninterruptible; /* state D */
	bool is_new;          /* first seen in this pass */
};

/* An array of entries, sorted by PID between passes. */
struct table {
	struct entry *entries;
	size_t n;
	size_t capacity;
};

struct process_monitor {
	struct host_limits limits;
	process_monitor_cb *cb;
	void *arg;
	uv_async_t async;
	pthread_t thread;
	struct table known; /* monitor thread only */

	pthread_mutex_t lock; /* protects the remaining fields */
	pthread_cond_t changed;
	enum process_monitor_rate rate;
	bool closing;
	uint64_t sequence;             /* of the latest pass that has begun */
	struct process_report pending; /* not yet delivered if its sequence is not 0 */
};

/* --- Reading /proc --------------------------------------------------------------------------- */

static bool read_proc_file(pid_t pid, const char *name, char ret[PROC_FILE_MAX])
{
	char path[64];
	ssize_t n;
	int fd;

	(void)snprintf(path, sizeof path, "/proc/%ld/%s", (long)pid, name);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	n = read(fd, ret, PROC_FILE_MAX - 1);
	(void)close(fd);
	ret[n > 0 ? n : 0] = '\0';
	return n > 0;
}

static bool read_stat(struct entry *e)
{
	uint64_t fields[STAT_STARTTIME + 1];
	char text[PROC_FILE_MAX];
	/* The command name is in parentheses and may contain any character. */
	char *at = read_proc_file(e->sample.pid, "stat", text) ? strrchr(text, ')') : NULL;

	if (at == NULL || strlen(at) < 4)
		return false;
	e->uninterruptible = at[2] == 'D';
	e->sample.busy = at[2] == 'R' || e->uninterruptible;
	at += 3;
	for (size_t i = STAT_PPID; i <= STAT_STARTTIME; i++)
		fields[i] = strtoull(at, &at, 10);
	e->parent = (pid_t)fields[STAT_PPID];
	e->group = (pid_t)fields[STAT_PGRP];
	e->cpu_ticks = fields[STAT_UTIME] + fields[STAT_STIME];
	e->sample.tasks = fields[STAT_THREADS];
	e->start_time = fields[STAT_STARTTIME];
	return true;
}

static uint64_t status_field(const char *text, const char *key)
{
	const char *at = strstr(text, key);

	return at == NULL ? 0 : strtoull(at + strlen(key), NULL, 10);
}

/* The link is read first, because stat() of any other file could wait for a disk. */
static bool stat_memory_file(DIR *descriptors, const char *number, struct stat *ret)
{
	char target[16] = "";

	return readlinkat(dirfd(descriptors), number, target, sizeof target - 1) > 0 &&
	       (strncmp(target, "/memfd:", 7) == 0 || strncmp(target, "/dev/shm/", 9) == 0) &&
	       fstatat(dirfd(descriptors), number, ret, 0) == 0;
}

/* Measure the open memfd_create(2) and shm_open(3) files, whose pages are in no resident set unless
 * they are mapped. *budget is the number of descriptors that this pass may still examine. */
static void read_memory_files(struct entry *e, size_t *budget)
{
	struct {
		dev_t device;
		ino_t inode;
	} seen[MEMORY_FILES_MAX];
	const struct dirent *item;
	size_t n_seen = 0;
	uint64_t bytes = 0;
	DIR *descriptors;
	char path[64];

	(void)snprintf(path, sizeof path, "/proc/%ld/fd", (long)e->sample.pid);
	descriptors = *budget == 0 ? NULL : opendir(path);
	for (; descriptors != NULL && *budget > 0 && (item = readdir(descriptors)) != NULL;
	     --*budget) {
		struct stat st;
		size_t i = 0;

		if (!stat_memory_file(descriptors, item->d_name, &st))
			continue;
		while (i < n_seen && (seen[i].device != st.st_dev || seen[i].inode != st.st_ino))
			i++;
		if (i < n_seen)
			continue;
		bytes += (uint64_t)st.st_blocks * S_BLKSIZE;
		if (n_seen < MEMORY_FILES_MAX) {
			seen[n_seen].device = st.st_dev;
			seen[n_seen++].inode = st.st_ino;
		}
	}
	if (descriptors != NULL)
		(void)closedir(descriptors);
	e->files_current = *budget > 0;
	if (e->files_current || bytes > e->file_memory)
		e->file_memory = bytes;
}

/* File-backed pages are left out: instances of one program share them, and the kernel can reclaim
 * them. The proportional set size would be more exact, but reading it walks the page tables. */
static void read_status(struct entry *e, const struct entry *old, size_t *descriptor_budget)
{
	static const char *const keys[] = {"\nRssAnon:", "\nVmSwap:", "\nVmPTE:"};
	char text[PROC_FILE_MAX];
	uint64_t mapped;

	if (!read_proc_file(e->sample.pid, "status", text))
		return;
	for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++)
		e->sample.memory += status_field(text, keys[i]) << 10;
	e->waits = status_field(text, "\nvoluntary_ctxt_switches:");
	e->sample.blocked = e->uninterruptible && !e->is_new && e->waits == old->waits;
	e->file_memory = e->is_new ? 0 : old->file_memory;
	e->files_current =
	    !e->is_new && !e->sample.busy && old->files_current && e->waits == old->waits;
	if (!e->files_current)
		read_memory_files(e, descriptor_budget);
	/* The files are usually what is mapped, so a sum would count them twice. */
	mapped = status_field(text, "\nRssShmem:") << 10;
	e->sample.memory += mapped > e->file_memory ? mapped : e->file_memory;
}

/* --- One pass -------------------------------------------------------------------------------- */

static int compare_pids(const void *a, const void *b)
{
	return ((const struct entry *)a)->sample.pid - ((const struct entry *)b)->sample.pid;
}

static int compare_roots(const void *a, const void *b)
{
	return ((const struct process_sample *)a)->root - ((const struct process_sample *)b)->root;
}

static const struct entry *table_find(const struct table *t, pid_t pid)
{
	const struct entry key = {.sample.pid = pid};

	return t->n == 0 ? NULL : bsearch(&key, t->entries, t->n, sizeof key, compare_pids);
}

static bool table_append(struct table *t, const struct entry *e)
{
	if (t->n == t->capacity) {
		const size_t capacity = 2 * t->capacity + 256;
		struct entry *entries = realloc(t->entries, capacity * sizeof *entries);

		if (entries == NULL)
			return false;
		t->entries = entries;
		t->capacity = capacity;
	}
	t->entries[t->n++] = *e;
	return true;
}

/* Fill in the entry whose PID is set. Returns false if the process has exited. */
static bool refresh_entry(const struct table *known, struct entry *e)
{
	const struct entry *old = table_find(known, e->sample.pid);

	if (old != NULL && old->sample.root == 0)
		return true;
	if (!read_stat(e))
		return false;
	e->is_new = old == NULL || old->start_time != e->start_time;
	e->sample.root = e->is_new ? 0 : old->sample.root;
	e->sample.busy = e->sample.busy || e->is_new || e->cpu_ticks != old->cpu_ticks;
	return true;
}

static bool list_processes(const struct table *known, struct table *ret)
{
	DIR *dir = opendir("/proc");
	const struct dirent *item;
	bool ok = dir != NULL;

	while (ok && (item = readdir(dir)) != NULL) {
		struct entry e = {.sample.pid = (pid_t)strtol(item->d_name, NULL, 10)};

		if (e.sample.pid > 0 && refresh_entry(known, &e))
			ok = table_append(ret, &e);
	}
	if (dir != NULL)
		(void)closedir(dir);
	if (ret->n > 0)
		qsort(ret->entries, ret->n, sizeof *ret->entries, compare_pids);
	return ok;
}

static pid_t find_root(const struct table *t, const struct entry *e, pid_t self)
{
	for (int i = 0; i < ANCESTORS_MAX && e != NULL; i++) {
		const struct entry *leader = table_find(t, e->group);

		if (!e->is_new || e->sample.root != 0)
			return e->sample.root;
		if (e->parent == self)
			return e->sample.pid;
		if (leader != NULL && leader->parent == self)
			return leader->sample.pid;
		e = table_find(t, e->parent);
	}
	return 0;
}

/* On success, the caller frees ret->samples. */
static bool run_pass(struct process_monitor *m, struct process_report *ret)
{
	const pid_t self = getpid();
	size_t descriptor_budget = DESCRIPTORS_MAX;
	struct table t = {0};

	if (list_processes(&m->known, &t))
		ret->samples = calloc(t.n + 1, sizeof *ret->samples);
	if (ret->samples == NULL) {
		free(t.entries);
		return false;
	}
	for (size_t i = 0; i < t.n; i++) {
		struct process_sample *sample = &t.entries[i].sample;

		sample->root = find_root(&t, &t.entries[i], self);
		if (sample->root == 0)
			continue;
		read_status(&t.entries[i], table_find(&m->known, sample->pid), &descriptor_budget);
		ret->samples[ret->n++] = *sample;
	}
	qsort(ret->samples, ret->n, sizeof *ret->samples, compare_roots);
	ret->free_memory = host_memory_free(&m->limits);
	free(m->known.entries);
	m->known = t;
	return true;
}

/* --- Monitor thread -------------------------------------------------------------------------- */

static int64_t clock_ms(clockid_t clock)
{
	struct timespec now;

	(void)clock_gettime(clock, &now);
	return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Sleep for at least delay_ms and until the monitor is on. Returns OFF if it is being closed. */
static enum process_monitor_rate rest(struct process_monitor *m, int64_t delay_ms)
{
	const int64_t until_us = thread_now_us() + delay_ms * 1000;
	enum process_monitor_rate rate;

	(void)pthread_mutex_lock(&m->lock);
	while (!m->closing && thread_wait_until(&m->changed, &m->lock, until_us))
		;
	while (!m->closing && m->rate == PROCESS_MONITOR_OFF) {
		m->known.n = 0; /* PIDs may be reused in the meantime */
		(void)pthread_cond_wait(&m->changed, &m->lock);
	}
	rate = m->closing ? PROCESS_MONITOR_OFF : m->rate;
	(void)pthread_mutex_unlock(&m->lock);
	return rate;
}

/* Run a pass and hand its report to the loop, replacing any that it has not received. */
static void publish_report(struct process_monitor *m)
{
	struct process_report report = {0};

	(void)pthread_mutex_lock(&m->lock);
	report.sequence = ++m->sequence;
	(void)pthread_mutex_unlock(&m->lock);
	if (!run_pass(m, &report))
		return;
	(void)pthread_mutex_lock(&m->lock);
	free(m->pending.samples);
	m->pending = report;
	(void)pthread_mutex_unlock(&m->lock);
	(void)uv_async_send(&m->async);
}

static void *monitor_main(void *arg)
{
	struct process_monitor *m = arg;
	enum process_monitor_rate rate;
	uint64_t free_at_pass = 0;
	uint64_t tasks_at_pass = 0;
	int64_t passed_ms = 0;
	int64_t delay_ms = 0;

	while ((rate = rest(m, delay_ms)) != PROCESS_MONITOR_OFF) {
		const int64_t cpu_ms = clock_ms(CLOCK_THREAD_CPUTIME_ID);
		const uint64_t free_now = host_memory_free(&m->limits);
		const uint64_t tasks_now = host_task_count();
		int64_t rest_ms;

		if (rate == PROCESS_MONITOR_FAST || free_now + FREE_MEMORY_DROP < free_at_pass ||
		    tasks_now > tasks_at_pass + m->limits.tasks / TASK_GROWTH_DIVISOR ||
		    clock_ms(CLOCK_MONOTONIC) - passed_ms >= NORMAL_INTERVAL_MS) {
			free_at_pass = free_now;
			tasks_at_pass = tasks_now;
			passed_ms = clock_ms(CLOCK_MONOTONIC);
			publish_report(m);
		}
		delay_ms = rate == PROCESS_MONITOR_FAST ? FAST_INTERVAL_MS : CHECK_INTERVAL_MS;
		rest_ms = REST_FACTOR * (clock_ms(CLOCK_THREAD_CPUTIME_ID) - cpu_ms);
		delay_ms = rest_ms > delay_ms ? rest_ms : delay_ms;
	}
	return NULL;
}

/* --- Loop thread ----------------------------------------------------------------------------- */

static void deliver_report(uv_async_t *async)
{
	struct process_monitor *m = async->data;
	struct process_report report;

	(void)pthread_mutex_lock(&m->lock);
	report = m->pending;
	m->pending = (struct process_report){0};
	(void)pthread_mutex_unlock(&m->lock);
	if (report.sequence != 0)
		m->cb(m->arg, &report);
	free(report.samples);
}

static void on_closed(uv_handle_t *handle)
{
	struct process_monitor *m = handle->data;

	(void)pthread_cond_destroy(&m->changed);
	(void)pthread_mutex_destroy(&m->lock);
	free(m->pending.samples);
	free(m->known.entries);
	free(m);
}

enum status process_monitor_open(struct uv_loop_s *loop, const struct host_limits *limits,
                                 process_monitor_cb *cb, void *arg, struct process_monitor **ret)
{
	struct process_monitor *m = calloc(1, sizeof *m);

	if (m == NULL || uv_async_init(loop, &m->async, deliver_report) != 0) {
		free(m);
		return ST_NOMEM;
	}
	m->limits = *limits;
	m->cb = cb;
	m->arg = arg;
	m->async.data = m;
	(void)pthread_mutex_init(&m->lock, NULL);
	(void)pthread_cond_init(&m->changed, NULL);
	if (thread_start(&m->thread, monitor_main, m) != 0) {
		uv_close((uv_handle_t *)&m->async, on_closed);
		return ST_NOMEM;
	}
	(void)pthread_setname_np(m->thread, "erlmcp-monitor");
	*ret = m;
	return ST_OK;
}

void process_monitor_close(struct process_monitor *m)
{
	if (m == NULL)
		return;
	(void)pthread_mutex_lock(&m->lock);
	m->closing = true;
	(void)pthread_cond_signal(&m->changed);
	(void)pthread_mutex_unlock(&m->lock);
	(void)pthread_join(m->thread, NULL);
	uv_close((uv_handle_t *)&m->async, on_closed);
}

void process_monitor_set_rate(struct process_monitor *m, enum process_monitor_rate rate)
{
	(void)pthread_mutex_lock(&m->lock);
	if (rate != m->rate)
		(void)pthread_cond_signal(&m->changed);
	m->rate = rate;
	(void)pthread_mutex_unlock(&m->lock);
}

uint64_t process_monitor_next_sequence(struct process_monitor *m)
{
	uint64_t sequence;

	(void)pthread_mutex_lock(&m->lock);
	sequence = m->sequence + 1;
	(void)pthread_mutex_unlock(&m->lock);
	return sequence;
}

struct process_tree process_report_find(const struct process_report *report, pid_t root)
{
	struct process_tree tree = {0};
	size_t low = 0;
	size_t high = report->n;

	while (low < high) {
		const size_t middle = low + (high - low) / 2;

		if (report->samples[middle].root < root)
			low = middle + 1;
		else
			high = middle;
	}
	tree.samples = report->samples + low;
	for (; low + tree.n < report->n && tree.samples[tree.n].root == root; tree.n++) {
		tree.memory += tree.samples[tree.n].memory;
		tree.tasks += tree.samples[tree.n].tasks;
		tree.busy = tree.busy || tree.samples[tree.n].busy;
		tree.blocked = tree.blocked || tree.samples[tree.n].blocked;
	}
	return tree;
}

void process_tree_kill(const struct process_tree *tree)
{
	for (size_t i = 0; i < tree->n; i++)
		(void)kill(tree->samples[i].pid, SIGKILL);
}
