/* Lifecycle of an erlmcp process on a simulated machine: startup, event loop iterations and
 * exit. */
#ifndef SIM_ENVIRONMENT_PROCESS_H
#define SIM_ENVIRONMENT_PROCESS_H

#include "sim/world.h"

/* Initialize w->nodes[index] with its name, configuration, clock and an empty disk. Does not start
 * the process. */
void process_init(struct world *w, unsigned index);

/* Kill the node's process if it is running, and free its simulated disks and any connection
 * flood. */
void process_free(struct node *node);

/* List every simulated node in this node's ERLMCP_SEED_NODES, so that it is sure to find a current
 * member. Takes effect at the next start. */
void process_seed_with_all_nodes(struct node *node);

/* Start the node's process from the contents of its simulated disk. Does nothing if it is already
 * running. */
void process_start(struct node *node);

/* Schedule process_start() after delay_us microseconds of virtual time. */
void process_start_in(struct node *node, int64_t delay_us);

/* Queue a message or link event from the node with index `from` for the next event loop iteration.
 * `bytes` is copied. The input is dropped if the process is down. */
void process_queue_input(struct node *node, enum input_type type, unsigned from, uint64_t epoch,
                         const uint8_t *bytes, size_t len);

/* Return true if messages or link events are queued for the process. */
bool process_has_input(const struct node *node);

/* Run one iteration of the node's event loop (disk completions, queued input and timers) and
 * schedule the next. Does nothing if the process is down or paused. */
void process_run_iteration(struct node *node);

/* Schedule an iteration of the node's event loop after a short random delay. */
void process_wake(struct node *node);

/* Schedule an event loop iteration at simulation time world_us, unless an earlier one is already
 * scheduled. A stall postpones it. */
void process_wake_at(struct node *node, int64_t world_us);

/* Kill the process immediately. If notify_peers is set, the kernel closes its connections, so that
 * peers see the exit. If torn_writes is set, the machine loses power in the middle of its pending
 * disk writes. */
void process_kill(struct node *node, bool notify_peers, bool torn_writes);

/* Begin a graceful shutdown, as on SIGTERM: the process transfers leadership and then exits. */
void process_stop(struct node *node);

/* Begin a shutdown that first drains the node, as node/stop.c does, and restart the process
 * restart_us after it exits. In a rolling restart, does nothing unless all nodes have been serving
 * for a while. */
void process_drain(struct node *node, int64_t restart_us);

/* Complete the graceful shutdown begun by process_stop(). The process is restarted if the run's
 * faults have already been healed. */
void process_finish_stop(struct node *node);

/* Freeze the process until process_resume(), as SIGSTOP does. */
void process_pause(struct node *node);
/* Pause the process as if its machine were suspended: the event loop timer stops, but the clocks
 * keep advancing. */
void process_suspend(struct node *node);

/* Resume a paused or suspended process. */
void process_resume(struct node *node);

/* Fault injection point, called before each externally visible effect such as a send or a disk
 * write. May trigger a scheduled crash or stall. Returns false if the process has crashed, in which
 * case the effect must not happen. */
bool process_fault_point(struct node *node);

/* Handle any crash or stall that was injected while another simulated thread of the process was
 * running. Call after each step of such a thread. */
void process_handle_faults(struct node *node);

/* Return true if the node's event loop is stalled, so that a request sent now would not get a
 * prompt response. */
bool process_is_stalled(const struct node *node);

/* Return the simulation time in microseconds, including the time the process has spent in its
 * current event loop iteration. */
int64_t process_now(const struct node *node);

#endif
