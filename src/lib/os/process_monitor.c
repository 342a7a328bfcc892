#include "lib/os/process_monitor.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/os/clock.h"
#include "lib/os/descriptor_scan.h"
#include "lib/os/path_io.h"
#include "lib/os/thread.h"

enum {
	FAST_INTERVAL_MS = 25,
	CHECK_INTERVAL_MS = 50, /* for free memory, which is much cheaper to read than a pass */
	NORMAL_INTERVAL_MS = 1000,
	FREE_MEMORY_DROP = 16 << 20, /* bytes; a larger drop triggers a pass */
	GROWTH_DIVISOR = 8,   /* so does the host's load, if it grows by this part of a quota */
	REST_FACTOR = 4,      /* rest this many times the CPU time of a pass */
	ANCESTORS_MAX = 64,   /* generations that one pass follows */
	PROC_FILE_MAX = 8192, /* bytes read of a file */
	RESCAN_INTERVAL_MS = 5000, /* for the descriptors of processes that seem idle */
	QUIET_CPU_NS = 2000000,    /* a process that has used less since it was read is quiet */
	QUIET_INTERVAL_MS = 10000, /* for all files of such processes */
	BUFFER_BYTES = 1 << 20,    /* assumed for each socket and pipe */
	THREAD_LISTINGS_MAX = 8,   /* attempts to find a thread that has not exited */
	SPARE_FILES = 8,           /* kept open, and given up when fs.file-max is reached */
	LOWEST_PRIORITY = 19,      /* nice value */
};

/* Fields of proc_pid_stat(5). */
enum {
	STAT_PPID = 4,
	STAT_PGRP,
	STAT_FLAGS = 9,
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
	/* Both distinguish processes with the same PID. The inode of its directory in /proc needs
	 * no read, but can also change by itself. */
	ino_t inode;
	uint64_t start_time;
	uint64_t cpu_ticks;
	clockid_t cpu_clock;
	int64_t cpu_ns; /* of all threads, before its files were last read; 0 if unknown */
	uint64_t waits; /* voluntary context switches */
	uint64_t private_memory;
	uint64_t shared_memory;
	struct descriptor_usage descriptors;
	int64_t scanned_ms; /* when its descriptors were last read */
	int64_t read_ms;    /* likewise for its other files */
	int64_t seen_ms;    /* when it was first listed */
	bool awaits_exec;   /* our child, which still shares our memory (subprocess_spawn.h) */
	char state;         /* of its main thread */
	bool is_new;        /* first seen in this pass */
	bool is_quiet;      /* it keeps the figures of the previous pass */
	/* For a child, its process group as far as the pass after this one has listed it. */
	struct process_resources listed;
	bool demoted;
};

/* An array of entries, sorted by PID between passes. */
struct table {
	struct entry *entries;
	size_t n;
	size_t capacity;
};

struct process_monitor {
	struct host_limits limits;
	struct process_resources quotas;
	process_monitor_cb *cb;
	void *arg;
	uv_async_t async;
	pthread_t thread;
	struct table known;                     /* monitor thread only, as are the next four */
	bool is_routine;                        /* nothing but time has caused the latest pass */
	int64_t pass_ms;                        /* when it began */
	struct host_load load;                  /* at that time */
	int spare_fds[SPARE_FILES];             /* -1 if closed */
	_Atomic pid_t runaways[RESOURCE_COUNT]; /* a group that exceeds this quota, or 0 */
	_Atomic pid_t demoted;                  /* the group that was demoted last, or 0 */

	pthread_mutex_t lock; /* protects the remaining fields */
	pthread_cond_t changed;
	enum process_monitor_rate rate;
	bool closing;
	uint64_t sequence;             /* of the latest pass that has begun */
	struct process_report pending; /* not yet delivered if its sequence is not 0 */
};

/* --- Reading /proc --------------------------------------------------------------------------- */

/* name is relative to the directory dir_fd, or absolute. */
static bool read_proc_file(int dir_fd, const char *name, char ret[PROC_FILE_MAX])
{
	const int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC);
	ssize_t n;

	if (fd < 0)
		return false;
	n = read(fd, ret, PROC_FILE_MAX - 1);
	(void)close(fd);
	ret[n > 0 ? n : 0] = '\0';
	return n > 0;
}

/* Read the stat file of a process or thread. Returns its fields from the state on, or NULL. */
static char *read_stat_fields(pid_t pid, pid_t thread, char text[PROC_FILE_MAX])
{
	char path[64];
	char *at;

	if (thread == 0)
		(void)snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
	else
		(void)snprintf(path, sizeof path, "/proc/%d/task/%d/stat", (int)pid, (int)thread);
	/* The command name is in parentheses and may contain any character. */
	at = read_proc_file(AT_FDCWD, path, text) ? strrchr(text, ')') : NULL;
	return at == NULL || strlen(at) < 4 ? NULL : at + 2;
}

static bool is_runnable(pid_t pid, pid_t thread)
{
	char text[PROC_FILE_MAX];
	const char *fields = thread > 0 ? read_stat_fields(pid, thread, text) : NULL;

	return fields != NULL && fields[0] == 'R';
}

static bool read_stat(struct entry *e)
{
	enum { FORKED_WITHOUT_EXEC = 0x40 }; /* PF_FORKNOEXEC */
	uint64_t fields[STAT_STARTTIME + 1];
	char text[PROC_FILE_MAX];
	char *at = read_stat_fields(e->sample.pid, 0, text);

	if (at == NULL)
		return false;
	e->state = *at++;
	e->sample.busy = e->state == 'R' || e->state == 'D';
	for (size_t i = STAT_PPID; i <= STAT_STARTTIME; i++)
		fields[i] = strtoull(at, &at, 10);
	e->parent = (pid_t)fields[STAT_PPID];
	e->group = (pid_t)fields[STAT_PGRP];
	e->awaits_exec = (fields[STAT_FLAGS] & FORKED_WITHOUT_EXEC) != 0 &&
	                 strstr(text, "(" PATH_IO_THREAD_NAME ")") != NULL && e->parent == getpid();
	e->cpu_ticks = fields[STAT_UTIME] + fields[STAT_STIME];
	e->sample.resources.of[RESOURCE_TASKS] = fields[STAT_THREADS];
	e->start_time = fields[STAT_STARTTIME];
	return true;
}

static uint64_t status_field(const char *text, const char *key)
{
	const char *at = strstr(text, key);

	return at == NULL ? 0 : strtoull(at + strlen(key), NULL, 10);
}

static DIR *list_threads(pid_t pid)
{
	char path[64];

	(void)snprintf(path, sizeof path, "/proc/%d/task", (int)pid);
	return opendir(path);
}

/* Open a directory in /proc and read its status. Returns -1 unless that describes memory. */
static int open_with_memory(int parent_fd, const char *name, char ret_status[PROC_FILE_MAX])
{
	const int fd = openat(parent_fd, name, O_PATH | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0 ||
	    (read_proc_file(fd, "status", ret_status) && strstr(ret_status, "\nRssAnon:") != NULL))
		return fd;
	(void)close(fd);
	return -1;
}

/* Once the main thread has exited, only the directories of the other threads show the memory and
 * the descriptors of a process. Returns a descriptor of a directory that does, or -1. */
static int open_live_thread(const struct entry *e, char ret_status[PROC_FILE_MAX])
{
	char path[64];
	DIR *threads;
	int fd;

	(void)snprintf(path, sizeof path, "/proc/%d", (int)e->sample.pid);
	fd = open_with_memory(AT_FDCWD, path, ret_status);
	if (fd >= 0 || e->sample.resources.of[RESOURCE_TASKS] < 2)
		return fd;
	threads = list_threads(e->sample.pid);
	if (threads == NULL)
		return -1;
	for (int i = 0; fd < 0 && i < THREAD_LISTINGS_MAX; i++) {
		const struct dirent *item;

		rewinddir(threads);
		while (fd < 0 && (item = readdir(threads)) != NULL) {
			if (item->d_name[0] != '.')
				fd = open_with_memory(dirfd(threads), item->d_name, ret_status);
		}
	}
	(void)closedir(threads);
	return fd;
}

/* Update the memory of a process and, unless scan is NULL, its descriptors. A process whose threads
 * exit too quickly to be read keeps its previous figures.
 *
 * File-backed pages are left out: instances of one program share them, and the kernel can reclaim
 * them. The proportional set size would be more exact, but reading it walks the page tables. */
static void read_usage(struct entry *e, struct descriptor_scan *scan)
{
	static const char *const keys[] = {"\nRssAnon:", "\nVmSwap:", "\nVmPTE:"};
	char text[PROC_FILE_MAX];
	const int fd = e->awaits_exec ? -1 : open_live_thread(e, text);
	uint64_t waits;

	if (fd < 0) {
		if (e->state == 'Z' && e->sample.resources.of[RESOURCE_TASKS] < 2) {
			e->private_memory = e->shared_memory = 0;
			e->descriptors = (struct descriptor_usage){0};
		}
		return;
	}
	e->private_memory = 0;
	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		e->private_memory += status_field(text, keys[i]) << 10;
	e->shared_memory = status_field(text, "\nRssShmem:") << 10;
	waits = status_field(text, "\nvoluntary_ctxt_switches:");
	e->sample.blocked = e->state == 'D' && !e->is_new && waits == e->waits;
	e->waits = waits;
	if (scan != NULL) {
		const bool was_denied = e->descriptors.denied;

		e->descriptors = descriptor_scan_add(scan, fd);
		/* A process that exits at that moment is denied once too. */
		e->sample.resources.of[RESOURCE_UNREADABLE] =
		    was_denied && e->descriptors.denied && e->sample.pid != e->sample.root;
	}
	(void)close(fd);
}

/* Counting stops above max. */
static uint64_t count_runnable(const struct entry *e, uint64_t max)
{
	const struct dirent *item;
	uint64_t count = 0;
	DIR *threads;

	if (e->sample.resources.of[RESOURCE_TASKS] < 2)
		return e->state == 'R';
	threads = list_threads(e->sample.pid);
	while (threads != NULL && count <= max && (item = readdir(threads)) != NULL)
		count += is_runnable(e->sample.pid, (pid_t)strtol(item->d_name, NULL, 10));
	if (threads != NULL)
		(void)closedir(threads);
	return count;
}

static void fill_sample(struct entry *e)
{
	const struct descriptor_usage *held = &e->descriptors;
	struct process_sample *sample = &e->sample;

	/* The memory files are usually what is mapped, so a sum would count them twice. */
	sample->memory = e->private_memory + MAX(e->shared_memory, held->file_memory);
	sample->buffers = (held->sockets + held->pipes) * BUFFER_BYTES;
	sample->resources.of[RESOURCE_DESCRIPTORS] = held->descriptors;
	sample->resources.of[RESOURCE_SOCKETS] = held->sockets;
	sample->resources.of[RESOURCE_EPOLL_WATCHES] = held->epoll_watches;
}

/* --- One pass -------------------------------------------------------------------------------- */

static int compare_pids(const void *a, const void *b)
{
	return ((const struct entry *)a)->sample.pid - ((const struct entry *)b)->sample.pid;
}

static int compare_roots(const void *a, const void *b)
{
	const int order =
	    ((const struct entry *)a)->sample.root - ((const struct entry *)b)->sample.root;

	return order != 0 ? order : compare_pids(a, b);
}

static void table_sort(struct table *t, int (*compare)(const void *a, const void *b))
{
	if (t->n > 0)
		qsort(t->entries, t->n, sizeof *t->entries, compare);
}

static struct entry *table_find(const struct table *t, pid_t pid)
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

static bool is_host_crowded(const struct process_monitor *m)
{
	return m->load.runnable > process_crowd_size(&m->quotas).of[RESOURCE_RUNNABLE];
}

static int64_t read_cpu_ns(clockid_t clock)
{
	struct timespec used;

	if (clock_gettime(clock, &used) != 0)
		return 0;
	return (int64_t)used.tv_sec * 1000000000 + used.tv_nsec;
}

/* A process can take only as much as it runs, and its clock is much cheaper to read than its files.
 * In a crowd, it may have woken up and still be waiting for a CPU. A start that blocks on a disk
 * does so with hardly any CPU time. */
static bool is_quiet_since(const struct process_monitor *m, const struct entry *old)
{
	if (old->state != 'S' || old->cpu_ns == 0 || is_host_crowded(m))
		return false;

	const int64_t used_ns = read_cpu_ns(old->cpu_clock) - old->cpu_ns;

	if (used_ns <= 0 || used_ns >= QUIET_CPU_NS || !m->is_routine)
		return used_ns == 0;
	return m->pass_ms - old->seen_ms >= QUIET_INTERVAL_MS &&
	       m->pass_ms - old->read_ms < QUIET_INTERVAL_MS;
}

static void keep_figures(const struct entry *old, struct entry *ret)
{
	*ret = *old;
	ret->is_quiet = true;
	ret->is_new = ret->demoted = ret->sample.busy = false;
	ret->sample.resources.of[RESOURCE_RUNNABLE] = 0;
	ret->listed = (struct process_resources){0};
}

/* Fill in the entry for a directory in /proc. Returns false if the process has exited. */
static bool refresh_entry(const struct process_monitor *m, pid_t pid, ino_t inode,
                          struct entry *ret)
{
	const struct entry *old = table_find(&m->known, pid);

	*ret = (struct entry){
	    .sample.pid = pid, .inode = inode, .read_ms = m->pass_ms, .seen_ms = m->pass_ms};
	if (old != NULL && old->sample.root == 0 && old->inode == inode) {
		ret->start_time = old->start_time;
		return true;
	}
	if (old != NULL && old->inode == inode && is_quiet_since(m, old)) {
		keep_figures(old, ret);
		return true;
	}
	if (clock_getcpuclockid(pid, &ret->cpu_clock) == 0)
		ret->cpu_ns = read_cpu_ns(ret->cpu_clock);
	if (!read_stat(ret))
		return false;
	ret->is_new = old == NULL || old->start_time != ret->start_time;
	ret->sample.busy = ret->sample.busy || ret->is_new || ret->cpu_ticks != old->cpu_ticks;
	if (ret->is_new)
		return true;
	ret->sample.root = old->sample.root;
	ret->waits = old->waits;
	ret->private_memory = old->private_memory;
	ret->shared_memory = old->shared_memory;
	ret->descriptors = old->descriptors;
	ret->scanned_ms = old->scanned_ms;
	ret->seen_ms = old->seen_ms;
	return true;
}

struct process_resources process_crowd_size(const struct process_resources *quotas)
{
	struct process_resources size;

	memset(&size, 0xff, sizeof size);
	size.of[RESOURCE_RUNNABLE] = quotas->of[RESOURCE_RUNNABLE] / 8;
	/* Sleeping threads count too, because it is too late once they have all woken up. */
	size.of[RESOURCE_TASKS] = quotas->of[RESOURCE_RUNNABLE] * 2;
	return size;
}

bool process_group_demote(pid_t group)
{
	return getpriority(PRIO_PGRP, (id_t)group) != LOWEST_PRIORITY &&
	       setpriority(PRIO_PGRP, (id_t)group, LOWEST_PRIORITY) == 0;
}

/* A fork bomb leaves this thread too little CPU time to finish the pass, so it is dealt with as
 * soon as enough of its processes have been listed. */
static void tally_group(struct process_monitor *m, const struct entry *e)
{
	const struct process_resources crowd = process_crowd_size(&m->quotas);
	struct entry *leader = e->group == 0 ? NULL : table_find(&m->known, e->group);

	if (leader == NULL || leader->sample.root != e->group)
		return;
	leader->listed.of[RESOURCE_TASKS] += e->sample.resources.of[RESOURCE_TASKS];
	leader->listed.of[RESOURCE_RUNNABLE] += e->state == 'R';
	for (size_t i = 0; i < RESOURCE_COUNT; i++) {
		if (leader->listed.of[i] > m->quotas.of[i])
			m->runaways[i] = e->group;
		if (leader->listed.of[i] > crowd.of[i] && !leader->demoted) {
			leader->demoted = true;
			(void)process_group_demote(e->group);
			m->demoted = e->group;
		}
	}
}

static bool list_processes(struct process_monitor *m, struct table *ret)
{
	DIR *dir = opendir("/proc");
	const struct dirent *item;
	bool ok = dir != NULL;

	while (ok && (item = readdir(dir)) != NULL) {
		const pid_t pid = (pid_t)strtol(item->d_name, NULL, 10);
		struct entry e;

		if (pid <= 0 || !refresh_entry(m, pid, item->d_ino, &e))
			continue;
		tally_group(m, &e);
		ok = table_append(ret, &e);
	}
	if (dir != NULL)
		(void)closedir(dir);
	table_sort(ret, compare_pids);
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

/* Measure the n processes of one tree. Their descriptors are read together, because each process
 * can change what the others hold. */
static void measure_tree(struct process_monitor *m, struct entry *members, size_t n)
{
	const uint64_t runnable_max = m->quotas.of[RESOURCE_RUNNABLE];
	const bool is_crowded = is_host_crowded(m);
	const int64_t now_ms = clock_ms(CLOCK_MONOTONIC);
	struct descriptor_scan scan = {.descriptors_max = m->quotas.of[RESOURCE_DESCRIPTORS],
	                               .epoll_watches_max = m->quotas.of[RESOURCE_EPOLL_WATCHES]};
	const int64_t age_ms = now_ms - members[0].scanned_ms;
	bool needs_scan = false;
	uint64_t runnable = 0;

	for (const struct entry *e = members; e < members + n && !needs_scan; e++)
		needs_scan = e->sample.busy || e->descriptors.denied ||
		             age_ms >= (e->is_quiet ? QUIET_INTERVAL_MS : RESCAN_INTERVAL_MS);
	for (struct entry *e = members; e < members + n; e++) {
		if (e->is_quiet && !needs_scan)
			continue;
		read_usage(e, needs_scan ? &scan : NULL);
		if (needs_scan)
			e->scanned_ms = now_ms;
		if (is_crowded && runnable <= runnable_max)
			e->sample.resources.of[RESOURCE_RUNNABLE] = count_runnable(e, runnable_max);
		runnable += e->sample.resources.of[RESOURCE_RUNNABLE];
		fill_sample(e);
	}
	descriptor_scan_close(&scan);
}

/* On success, the caller frees ret->samples. */
static bool run_pass(struct process_monitor *m, struct process_report *ret)
{
	const pid_t self = getpid();
	struct table t = {0};

	if (list_processes(m, &t))
		ret->samples = calloc(t.n + 1, sizeof *ret->samples);
	if (ret->samples == NULL) {
		free(t.entries);
		return false;
	}
	for (size_t i = 0; i < t.n; i++)
		t.entries[i].sample.root = find_root(&t, &t.entries[i], self);
	table_sort(&t, compare_roots);
	for (size_t first = 0, end = 0; first < t.n; first = end) {
		const pid_t root = t.entries[first].sample.root;

		while (end < t.n && t.entries[end].sample.root == root)
			end++;
		if (root == 0)
			continue;
		measure_tree(m, &t.entries[first], end - first);
		for (size_t i = first; i < end; i++)
			ret->samples[ret->n++] = t.entries[i].sample;
	}
	table_sort(&t, compare_pids);
	ret->free_memory = host_memory_free(&m->limits);
	free(m->known.entries);
	m->known = t;
	return true;
}

/* --- Monitor thread -------------------------------------------------------------------------- */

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

static void close_spare_files(struct process_monitor *m)
{
	for (size_t i = 0; i < SPARE_FILES; i++) {
		if (m->spare_fds[i] >= 0)
			(void)close(m->spare_fds[i]);
		m->spare_fds[i] = -1;
	}
}

/* Finding out who has used up the host's open files takes a few files. */
static void manage_spare_files(struct process_monitor *m)
{
	const int probe = open("/", O_PATH | O_CLOEXEC);

	if (probe < 0) {
		close_spare_files(m);
		return;
	}
	(void)close(probe);
	if (m->load.files + (uint64_t)4 * SPARE_FILES > m->limits.files)
		return;
	for (size_t i = 0; i < SPARE_FILES; i++) {
		if (m->spare_fds[i] < 0)
			m->spare_fds[i] = open("/", O_PATH | O_CLOEXEC);
	}
}

static bool has_load_grown(const struct process_monitor *m, const struct host_load *now)
{
	const uint64_t *quotas = m->quotas.of;

	return now->tasks > m->load.tasks + quotas[RESOURCE_TASKS] / GROWTH_DIVISOR ||
	       now->runnable > m->load.runnable + quotas[RESOURCE_RUNNABLE] / GROWTH_DIVISOR ||
	       now->files > m->load.files + quotas[RESOURCE_DESCRIPTORS] / GROWTH_DIVISOR;
}

static void *monitor_main(void *arg)
{
	struct process_monitor *m = arg;
	enum process_monitor_rate rate;
	uint64_t free_at_pass = 0;
	int64_t delay_ms = 0;

	while ((rate = rest(m, delay_ms)) != PROCESS_MONITOR_OFF) {
		const int64_t cpu_ms = clock_ms(CLOCK_THREAD_CPUTIME_ID);
		struct host_load load;
		uint64_t free_now;
		int64_t rest_ms;

		manage_spare_files(m);
		free_now = host_memory_free(&m->limits);
		load = host_load_read(m->limits.root);
		m->is_routine = rate != PROCESS_MONITOR_FAST &&
		                free_now + FREE_MEMORY_DROP >= free_at_pass &&
		                !has_load_grown(m, &load);
		if (!m->is_routine ||
		    clock_ms(CLOCK_MONOTONIC) - m->pass_ms >= NORMAL_INTERVAL_MS) {
			/* What the quiet processes take together must also end their rest. */
			free_at_pass = m->is_routine ? MAX(free_at_pass, free_now) : free_now;
			m->load = load;
			m->pass_ms = clock_ms(CLOCK_MONOTONIC);
			publish_report(m);
		}
		delay_ms = rate == PROCESS_MONITOR_FAST ? FAST_INTERVAL_MS : CHECK_INTERVAL_MS;
		rest_ms = REST_FACTOR * (clock_ms(CLOCK_THREAD_CPUTIME_ID) - cpu_ms);
		delay_ms = rest_ms > delay_ms ? rest_ms : delay_ms;
	}
	close_spare_files(m);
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
                                 const struct process_resources *quotas, process_monitor_cb *cb,
                                 void *arg, struct process_monitor **ret)
{
	struct process_monitor *m = xcalloc(1, sizeof *m);

	if (uv_async_init(loop, &m->async, deliver_report) != 0) {
		free(m);
		return ST_NOMEM;
	}
	m->limits = *limits;
	m->quotas = *quotas;
	for (size_t i = 0; i < SPARE_FILES; i++)
		m->spare_fds[i] = -1;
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

pid_t process_monitor_take_runaway(struct process_monitor *m, enum process_resource *ret_resource)
{
	for (*ret_resource = 0; *ret_resource < RESOURCE_COUNT; ++*ret_resource) {
		if (m->runaways[*ret_resource] != 0)
			return atomic_exchange(&m->runaways[*ret_resource], 0);
	}
	return 0;
}

pid_t process_monitor_take_demoted(struct process_monitor *m)
{
	return atomic_exchange(&m->demoted, 0);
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
		tree.buffers += tree.samples[tree.n].buffers;
		for (size_t i = 0; i < RESOURCE_COUNT; i++)
			tree.resources.of[i] += tree.samples[tree.n].resources.of[i];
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
