/* Measures the memory, CPU activity and kernel resources of this process's children and their
 * descendants.
 *
 * A dedicated thread reads /proc (proc(5)), so that the event loop never waits for it. A descendant
 * belongs to the child that it descends from, or whose process group it is in. It stays attributed
 * to that child after it changes its session or loses its parent. */
#ifndef LIB_OS_PROCESS_MONITOR_H
#define LIB_OS_PROCESS_MONITOR_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "lib/base/status.h"
#include "lib/os/host_limits.h"

struct process_monitor;
struct uv_loop_s;

/* What is counted besides memory, because this process needs it too. */
enum process_resource {
	RESOURCE_TASKS,    /* threads; 1 for a zombie */
	RESOURCE_RUNNABLE, /* threads that run or wait for a CPU; 0 unless the host has a crowd */
	RESOURCE_DESCRIPTORS,
	RESOURCE_SOCKETS,
	RESOURCE_EPOLL_WATCHES,
	RESOURCE_UNREADABLE, /* descendants whose descriptors /proc refuses to show */
	RESOURCE_COUNT,
};

/* An amount of each resource. */
struct process_resources {
	uint64_t of[RESOURCE_COUNT];
};

/* Return the numbers of tasks and of runnable threads that make a crowd, which could starve this
 * process unless it has the lowest priority. The other amounts are unlimited. */
struct process_resources process_crowd_size(const struct process_resources *quotas);
/* Give the lowest priority to a process group, and return whether that changed anything. A thread
 * that is being created at that moment keeps the old one. */
bool process_group_demote(pid_t group);

/* One process at the time of a report. */
struct process_sample {
	pid_t pid;
	pid_t root;       /* the child of this process that it belongs to; may equal pid */
	uint64_t memory;  /* bytes of anonymous and shared memory, swap and page tables */
	uint64_t buffers; /* a guess at the bytes that its sockets and pipes can hold */
	struct process_resources resources;
	bool busy;    /* runnable, waiting for the disk, or has run since the previous report */
	bool blocked; /* in one uninterruptible wait, as for a disk, since the previous report */
};

/* The result of one pass over /proc. */
struct process_report {
	struct process_sample *samples; /* sorted by root */
	size_t n;
	uint64_t sequence;    /* see process_monitor_next_sequence() */
	uint64_t free_memory; /* host_memory_free() after the pass */
};

/* The totals of a child and its descendants. */
struct process_tree {
	const struct process_sample *samples; /* points into the report */
	size_t n;                             /* 0 if no such process exists */
	uint64_t memory;
	uint64_t buffers;
	struct process_resources resources;
	bool busy;    /* any of the processes */
	bool blocked; /* likewise */
};

/* How often a monitor reports. */
enum process_monitor_rate {
	PROCESS_MONITOR_OFF,
	PROCESS_MONITOR_NORMAL, /* every second, and within 50 ms when much is taken */
	PROCESS_MONITOR_FAST,   /* every 25 ms, unless that would take a fifth of a CPU */
};

/* Receives a report on the loop's thread. The report is valid only during the call. */
typedef void process_monitor_cb(void *arg, const struct process_report *report);

/* Start a monitor with the rate PROCESS_MONITOR_OFF. limits and quotas are copied. The monitor
 * demotes a child's group that is a crowd, and stops counting a tree's resources above a quota.
 * Returns ST_OK, or ST_NOMEM if thread creation fails. */
CHECKED enum status process_monitor_open(struct uv_loop_s *loop, const struct host_limits *limits,
                                         const struct process_resources *quotas,
                                         process_monitor_cb *cb, void *arg,
                                         struct process_monitor **ret);
/* Stop the thread. No more reports are delivered, and m is freed by the loop. Accepts NULL. */
void process_monitor_close(struct process_monitor *m);

/* Change how often reports are delivered. */
void process_monitor_set_rate(struct process_monitor *m, enum process_monitor_rate rate);
/* Return the sequence number of the first report whose pass begins after this call. Earlier reports
 * may not reflect what has happened until now. */
uint64_t process_monitor_next_sequence(struct process_monitor *m);

/* Return once a child's process group that exceeds the quota of *ret_resource with so many
 * processes that the next report could take very long. Returns 0 if there is none. */
pid_t process_monitor_take_runaway(struct process_monitor *m, enum process_resource *ret_resource);
/* Return once the process group that the monitor has demoted last, or 0. */
pid_t process_monitor_take_demoted(struct process_monitor *m);

/* Return the totals for the child with this PID, in logarithmic time plus the size of its tree. */
struct process_tree process_report_find(const struct process_report *report, pid_t root);
/* Send SIGKILL to every process of a tree. Call it only from the callback that delivered the
 * report, because PIDs are eventually reused. */
void process_tree_kill(const struct process_tree *tree);

#endif
