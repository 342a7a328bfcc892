/* Process, network and disk statistics for the metrics endpoint.
 *
 * /proc is served from memory, so it is read on every scrape. Disk access can hang, so a worker
 * thread collects disk usage and scrapes return the cached values. */
#ifndef NODE_METRICS_HOST_STATS_H
#define NODE_METRICS_HOST_STATS_H

#include <stdint.h>

#include "telemetry/metrics/metrics_view.h"

struct loop;

enum {
	DISK_STATS_REFRESH_US = 10 * 1000 * 1000, /* about one scrape interval */
	DISK_FILES_MAX = 100000,                  /* maximum files counted per directory */
};

/* One measurement of the data directory. */
struct disk_usage {
	double log_bytes;
	double state_bytes;
	double free_bytes;
	double size_bytes;
	double last_backup_s; /* Unix time; 0 if no scheduled backup succeeded, NAN if none ran */
};

/* Cached disk usage of the data directory, refreshed on a worker thread. */
struct disk_stats {
	const char *dir; /* data directory (borrowed); NULL disables collection */
	bool refreshing; /* a refresh is running on a worker thread */
	bool valid;      /* the last refresh succeeded */
	int64_t last_refresh_us;
	struct disk_usage usage; /* the result of the last refresh */
	/* The worker thread owns the fields below while `refreshing` is set. */
	bool failed;
	struct disk_usage measured;
};

/* Return true if the main thread, which runs the node's event loop, is in uninterruptible disk
 * sleep (state D in /proc/self/stat). */
bool host_stats_in_disk_wait(void);

/* Fill in the process metrics of v: CPU time, memory, file descriptors and start time. now_us
 * (CLOCK_BOOTTIME) and wall_ms (Unix time) must refer to the same instant. */
void host_stats_collect_process(struct metrics_view *v, int64_t now_us, int64_t wall_ms);
/* Add the receive error counter of each network interface in /proc/net/dev to v. */
void host_stats_collect_network(struct metrics_view *v);
/* Copy the cached disk usage to v, if there is any, and start a background refresh if it is stale.
 * Does not block. */
void host_stats_collect_disk(struct metrics_view *v, struct disk_stats *d, struct loop *loop,
                             int64_t now_us);

/* Return the cached disk usage, which belongs to d. Returns NULL if no refresh has finished, the
 * last one failed, or the current one has been running for DISK_STATS_REFRESH_US. */
const struct disk_usage *host_stats_disk_usage(const struct disk_stats *d, int64_t now_us);

/* Start refreshing the disk usage on a worker thread, unless a refresh is running or was started
 * within the last DISK_STATS_REFRESH_US. */
void host_stats_refresh_disk(struct disk_stats *d, struct loop *loop, int64_t now_us);

/* Parse one line of /proc/net/dev into *ret. Returns false if the line does not describe a network
 * interface. */
bool host_stats_parse_net_dev(const char *line, struct metrics_device *ret);

#endif
