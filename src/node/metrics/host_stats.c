#include "node/metrics/host_stats.h"

#include <dirent.h>
#include <fcntl.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "lib/os/loop.h"

enum {
	PROC_TEXT_MAX = 16 * 1024, /* /proc/net/dev has 130 bytes per interface */
	PATH_TEXT_MAX = 1100,      /* CONFIG_PATH_MAX plus a file name */
};

/* Read a /proc file into ret as a NUL-terminated string. Returns false if it is unreadable or
 * empty. */
static bool read_proc(const char *path, char *ret, size_t cap)
{
	FILE *f = fopen(path, "re");
	size_t n;

	if (f == NULL)
		return false;
	n = fread(ret, 1, cap - 1, f);
	ret[n] = '\0';
	(void)fclose(f);
	return n > 0;
}

bool host_stats_in_disk_wait(void)
{
	char text[PROC_TEXT_MAX];
	const char *comm_end =
	    read_proc("/proc/self/stat", text, sizeof text) ? strrchr(text, ')') : NULL;

	return comm_end != NULL && strncmp(comm_end, ") D", 3) == 0;
}

static double count_fds(void)
{
	DIR *d = opendir("/proc/self/fd");
	double n = -1; /* exclude the descriptor opened by opendir() */

	if (d == NULL)
		return (double)NAN;
	for (const struct dirent *e = readdir(d); e != NULL; e = readdir(d))
		n += e->d_name[0] != '.';
	(void)closedir(d);
	return n;
}

static double get_soft_limit(__rlimit_resource_t resource)
{
	struct rlimit limit;

	if (getrlimit(resource, &limit) != 0)
		return (double)NAN;
	return limit.rlim_cur == RLIM_INFINITY ? -1.0 : (double)limit.rlim_cur;
}

/* Parse up to cap whitespace-separated numbers into ret. Returns the number parsed. */
static size_t parse_numbers(const char *text, double *ret, size_t cap)
{
	char *end;
	size_t n = 0;

	for (; n < cap; n++) {
		ret[n] = strtod(text, &end);
		if (end == text)
			break;
		text = end;
	}
	return n;
}

/* Field indexes in /proc/pid/stat (proc(5)), relative to field 4. Numeric fields start there, after
 * the command name, which can contain any character, and the state letter. */
enum {
	STAT_USER = 14 - 4,
	STAT_SYSTEM = 15 - 4,
	STAT_START = 22 - 4,
	STAT_VSIZE = 23 - 4,
	STAT_RSS = 24 - 4,
	STAT_FIELDS
};

static void parse_proc_stat(struct metrics_view *v, const char *text, int64_t now_us,
                            int64_t wall_ms)
{
	const double hertz = (double)sysconf(_SC_CLK_TCK);
	const char *comm_end = strrchr(text, ')');
	double field[STAT_FIELDS];
	double boot_s;

	if (comm_end == NULL || strlen(comm_end) < 4 ||
	    parse_numbers(comm_end + 3, field, STAT_FIELDS) < STAT_FIELDS)
		return;
	v->process_cpu_seconds = (field[STAT_USER] + field[STAT_SYSTEM]) / hertz;
	v->process_virtual_memory_bytes = field[STAT_VSIZE];
	v->process_resident_memory_bytes = field[STAT_RSS] * (double)sysconf(_SC_PAGESIZE);
	/* Round down to 0.1 s so that the start time is stable across scrapes. */
	boot_s = (double)wall_ms / 1e3 - (double)now_us / 1e6;
	v->process_start_time_seconds = floor((boot_s + field[STAT_START] / hertz) * 10.0) / 10.0;
}

void host_stats_collect_process(struct metrics_view *v, int64_t now_us, int64_t wall_ms)
{
	char text[1024];

	v->process_open_fds = count_fds();
	v->process_max_fds = get_soft_limit(RLIMIT_NOFILE);
	v->process_virtual_memory_max_bytes = get_soft_limit(RLIMIT_AS);
	if (read_proc("/proc/self/stat", text, sizeof text))
		parse_proc_stat(v, text, now_us, wall_ms);
}

bool host_stats_parse_net_dev(const char *line, struct metrics_device *ret)
{
	enum { RECEIVE_ERRORS = 2, FIELDS };
	const char *name = line + strspn(line, " ");
	const char *colon = strchr(name, ':');
	double field[FIELDS];

	if (colon == NULL || colon == name || colon - name >= METRICS_DEVICE_NAME_MAX ||
	    parse_numbers(colon + 1, field, FIELDS) < FIELDS)
		return false;
	memcpy(ret->name, name, (size_t)(colon - name));
	ret->name[colon - name] = '\0';
	ret->receive_errors = field[RECEIVE_ERRORS];
	return true;
}

void host_stats_collect_network(struct metrics_view *v)
{
	char text[PROC_TEXT_MAX];
	char *line = text;

	if (!read_proc("/proc/net/dev", text, sizeof text))
		return;
	while (line != NULL && v->n_devices < METRICS_DEVICES_MAX) {
		char *next = strchr(line, '\n');

		if (next != NULL)
			*next++ = '\0';
		v->n_devices += host_stats_parse_net_dev(line, &v->devices[v->n_devices]);
		line = next;
	}
}

/* Return the disk space in bytes allocated to the regular files in dir, excluding
 * subdirectories. */
static double directory_bytes(const char *dir)
{
	DIR *d = opendir(dir);
	double sum = 0;
	unsigned n = 0;

	if (d == NULL)
		return 0;
	for (const struct dirent *e = readdir(d); e != NULL && n < DISK_FILES_MAX; e = readdir(d)) {
		struct stat s;

		if (fstatat(dirfd(d), e->d_name, &s, AT_SYMLINK_NOFOLLOW) != 0 ||
		    !S_ISREG(s.st_mode))
			continue;
		sum += (double)s.st_blocks * 512.0;
		n++;
	}
	(void)closedir(d);
	return sum;
}

static void measure_disk_usage(void *arg)
{
	struct disk_stats *d = arg;
	char path[PATH_TEXT_MAX];
	struct statvfs fs;
	struct stat stamp;

	d->failed = statvfs(d->dir, &fs) != 0;
	if (d->failed)
		return;
	d->measured.free_bytes = (double)fs.f_bavail * (double)fs.f_frsize;
	d->measured.size_bytes = (double)fs.f_blocks * (double)fs.f_frsize;
	(void)snprintf(path, sizeof path, "%s/raft", d->dir);
	d->measured.log_bytes = directory_bytes(path);
	(void)snprintf(path, sizeof path, "%s/raft/state", d->dir);
	d->measured.state_bytes = directory_bytes(path);
	/* scripts/scheduled-backup.sh maintains this file. */
	(void)snprintf(path, sizeof path, "%s/last-backup", d->dir);
	d->measured.last_backup_s = stat(path, &stamp) == 0 ? (double)stamp.st_mtime : (double)NAN;
}

static void on_disk_usage_measured(void *arg)
{
	struct disk_stats *d = arg;

	d->refreshing = false;
	d->valid = !d->failed;
	d->usage = d->measured;
}

const struct disk_usage *host_stats_disk_usage(const struct disk_stats *d, int64_t now_us)
{
	const bool hung = d->refreshing && now_us - d->last_refresh_us >= DISK_STATS_REFRESH_US;

	return d->valid && !hung ? &d->usage : NULL;
}

void host_stats_refresh_disk(struct disk_stats *d, struct loop *loop, int64_t now_us)
{
	if (d->refreshing ||
	    (d->last_refresh_us != 0 && now_us - d->last_refresh_us < DISK_STATS_REFRESH_US))
		return;
	d->last_refresh_us = now_us;
	d->refreshing =
	    loop_queue_work(loop, measure_disk_usage, on_disk_usage_measured, d) == ST_OK;
}

void host_stats_collect_disk(struct metrics_view *v, struct disk_stats *d, struct loop *loop,
                             int64_t now_us)
{
	const struct disk_usage *usage = host_stats_disk_usage(d, now_us);

	if (d->dir == NULL)
		return;
	if (usage != NULL) {
		v->log_bytes = usage->log_bytes;
		v->state_disk_bytes = usage->state_bytes;
		v->data_disk_free_bytes = usage->free_bytes;
		v->data_disk_size_bytes = usage->size_bytes;
		v->last_backup_timestamp_seconds = usage->last_backup_s;
	}
	host_stats_refresh_disk(d, loop, now_us);
}
