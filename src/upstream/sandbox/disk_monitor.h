/* A process that keeps the private directories of upstreams from filling their file system.
 *
 * No owner of home directories may hold more blocks or inodes than remain free, so an owner gets at
 * most half of what it finds. The monitor polls the free space, and measures the directories only
 * after that has dropped. It reports an offender to the node and empties its largest home. If space
 * is missing that it cannot find, it first reports the owners that may be hiding it. Being a
 * process, it can be abandoned if the file system hangs.
 *
 * It writes lines of the form "OWNER DESCRIPTION" to stdout. OWNER is a SANDBOX_OWNER_ID whose
 * processes the node must kill, or DISK_MONITOR_EVERYONE. It exits at the end of stdin. */
#ifndef UPSTREAM_SANDBOX_DISK_MONITOR_H
#define UPSTREAM_SANDBOX_DISK_MONITOR_H

/* argv[0] of the monitor. argv[1] is the directory that holds all private directories. */
#define DISK_MONITOR_PROGRAM "erlmcp-quota"
/* Stands for all owners when the file system is almost full and the offender is unknown. */
#define DISK_MONITOR_EVERYONE "*"

/* Run as the monitor of the directory homes, which need not exist yet. */
_Noreturn void disk_monitor_main(const char *homes);

#endif
