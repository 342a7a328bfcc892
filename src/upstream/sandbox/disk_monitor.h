/* A process that keeps the private directories of upstreams from filling their file system.
 *
 * No owner of home directories may hold more blocks or inodes than remain free, so an owner gets at
 * most half of what it finds. The monitor polls the free space, and measures the directories only
 * after that has dropped. It reports an offender to the node and clears its caches. If that is not
 * enough, it keeps processes from starting in the offender's large homes until there is room again;
 * it never deletes other files. If space is missing that it cannot find, it first reports the
 * owners that may be hiding it. Being a process, it can be abandoned if the file system hangs.
 *
 * On the file system of the node's data directory, room for the Raft log does not count as free.
 * Packs (pack_file.h) belong to no owner, and are never deleted.
 *
 * It writes lines of the form "OWNER DESCRIPTION" to stdout. OWNER is a SANDBOX_OWNER_ID whose
 * processes the node must kill, or DISK_MONITOR_EVERYONE. It exits at the end of stdin. */
#ifndef UPSTREAM_SANDBOX_DISK_MONITOR_H
#define UPSTREAM_SANDBOX_DISK_MONITOR_H

#include <stdint.h>

/* argv[0] of the monitor. argv[1] is the directory that holds all private directories, and argv[2]
 * is the node's data directory, or "". */
#define DISK_MONITOR_PROGRAM "erlmcp-quota"
/* Stands for all owners when the file system is almost full and the offender is unknown. */
#define DISK_MONITOR_EVERYONE "*"

/* Return how many bytes are free at path beyond the monitor's reserve and the room for a Raft log.
 * Returns 0 if fewer than twice the reserve of inodes are free, and on any error. Any thread. */
uint64_t disk_monitor_find_room(const char *path);

/* Run as the monitor of the directory homes, which need not exist yet. */
[[noreturn]] void disk_monitor_main(const char *homes, const char *data_dir);

#endif
