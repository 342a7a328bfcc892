/* Runs the disk monitor (upstream/sandbox/disk_monitor.h), and kills the processes of the owners
 * that it reports. HTTP thread only.
 *
 * If the data directory is on the same file system, a fifth of it, up to 2 GiB, is kept for the
 * Raft log. Homes that are over the quota are checked again every 30 seconds. When space runs
 * short, users who hold deleted files in mappings or sockets are stopped. All instances stop
 * when free space falls to the reserve, and again whenever the remainder halves. */
#ifndef UPSTREAM_PROCESS_DISK_QUOTA_H
#define UPSTREAM_PROCESS_DISK_QUOTA_H

#include <stdint.h>

#include "upstream/sandbox/home_entry.h"

struct subprocess;
struct upstream;
struct upstream_set;

/* It starts zeroed, and its fields are private. */
struct disk_quota {
	struct upstream_set *set;
	struct subprocess *monitor; /* NULL if it is not running */
	int64_t next_start_ms;
};

/* Write the ID of the owner that a process's files are charged to: its principal, or its upstream
 * if principal is NULL or empty. */
void disk_quota_owner(const struct upstream *up, const char *principal, char ret[HOME_OWNER_SIZE]);
/* Write that ID for a principal. */
void disk_quota_principal_id(const char *principal, char ret[HOME_OWNER_SIZE]);

/* Start the monitor if it is not running, at most once per second. now_ms is monotonic. */
void disk_quota_tick(struct disk_quota *quota, struct upstream_set *set, int64_t now_ms);

/* Kill the monitor if it is running. */
void disk_quota_close(struct disk_quota *quota);

#endif
