/* Internal declarations shared by the files in src/node that perform I/O. Other modules must not
 * include this header. */
#ifndef NODE_NODE_INTERNAL_H
#define NODE_NODE_INTERNAL_H

#include <stdatomic.h>

#include "config/config.h"
#include "config/limits.h"
#include "erlang/net/net.h"
#include "gateway/catalog/upstream_config.h"
#include "gateway/frontend/frontend.h"
#include "gateway/placement/copy_service.h"
#include "lib/control/server.h"
#include "lib/os/sd_notify.h"
#include "node/api/host.h"
#include "node/feature/feature.h"
#include "node/identity_file.h"
#include "node/jobs.h"
#include "node/metrics/host_stats.h"
#include "node/node.h"
#include "node/recorder/keepers.h"
#include "node/recorder/peer_states.h"
#include "node/recorder/recorder.h"
#include "node/watch/commit_watch.h"
#include "node/watch/data_watch.h"
#include "node/watch/http_watch.h"
#include "node/watch/kernel_watch.h"
#include "node/watch/path_watch.h"
#include "node/watch/rollout_watch.h"
#include "node/watch/settings_watch.h"
#include "node/watch/tls_watch.h"
#include "replication/consensus/storage.h"
#include "replication/replica/core.h"
#include "replication/table/request.h"
#include "telemetry/metrics/metrics.h"

struct explain_transition;

/* Progress of loading the state from disk at startup. Other threads may read it: only the atomic
 * counters change during loading. */
struct node_load_progress {
	struct cluster_status cluster;
	uint64_t cluster_id; /* 0 if the node belongs to no cluster */
	atomic_uint_fast64_t done;
	atomic_uint_fast64_t total; /* 0 until the total is known */
};

/* An alarm that has been raised on this node and not yet cleared. */
struct active_alarm {
	enum alarm alarm;
	char peer[NODE_NAME_MAX]; /* affected peer, or empty if not specific to one */
	char text[ALARM_TEXT_MAX];
	int64_t since_ms; /* when it was raised (Unix time) */
};

/* Progress of draining, whether for a shutdown or on an operator's request. */
struct node_drain {
	enum drain_phase phase; /* requested from the HTTP thread */
	/* The HTTP thread's latest report. Its phase is DRAIN_OFF until the first one arrives. */
	struct drain_status status;
	int64_t since_us;
	int64_t deadline_us;
	bool transferring;         /* a leadership transfer is in progress */
	int64_t transfer_until_us; /* end of the wait for the latest transfer; 0 before the first */
	int64_t serving_us;      /* when the stopping node was last seen to accept requests, or 0 */
	int64_t polled_until_us; /* until then, a load balancer is assumed to be polling /readyz */
	int64_t peer_until_us;   /* until then, another member counts as available */
	int64_t noticed_us;      /* by then, such a load balancer has seen that the node drains */
	bool hurried;            /* see node_stop_within() */
	int64_t hurried_wait_us;
	bool logged_notice;
	bool logged_wait;
	bool logged_pacing;
};

/* A running node: the sans-I/O replica core together with its network, storage, log and client
 * endpoints. */
struct node {
	struct loop *loop;
	const struct node_config *config;
	struct log *log;
	struct recorder *recorder; /* flight recorder */
	struct identity_file identity;
	struct storage *storage;
	struct core *core;
	struct state *state; /* client and operator interface to the core */
	struct tables tables;
	struct api_host api; /* context for API functions; set once all is open */
	struct net *net;
	struct control_server *control;
	struct sd_notifier *notifier; /* NULL if there is no service manager */
	struct frontend *frontend;
	struct feature_host features;
	bool http_required;                /* a busy HTTP port is a startup error */
	struct upstream_set *upstream_set; /* upstream MCP servers, or NULL */
	int sandbox_cluster_fd;            /* see sandbox_cluster.h; 0 or -1 if not open */
	int64_t sandbox_cluster_us;        /* when it was last written */
	struct service_view *service_view; /* NULL until the status page is opened; owned */
	struct frontend_stats http_stats;  /* latest counters from the HTTP thread */
	struct node_load_progress progress;
	int64_t load_us;       /* time taken to load the state at startup */
	struct eval_jobs jobs; /* evaluations in progress */
	struct metrics metrics;
	struct disk_stats disk;
	struct data_watch data_watch;
	struct path_watch path_watch;
	struct http_watch http_watch;
	struct kernel_watch kernel_watch;
	struct rollout_watch rollout;
	struct settings_watch settings;
	struct tls_watch tls;
	char files_status[ALARM_TEXT_MAX];             /* from TO_NODE_FILES_STATUS */
	struct upstream_config_report upstream_config; /* latest copy from the HTTP thread */
	struct copy_counts copy_counts;                /* likewise */
	json_t *catalog_status;                        /* likewise; owned; may be NULL */
	struct review *review;                         /* lent by the HTTP thread; or NULL */
	struct {
		struct cluster_status cluster;
		struct raft_view raft;
	} sample; /* latest sample for metrics and health checks; too large for the stack */
	struct upstream_stats *upstream_stats; /* per-upstream statistics; owned */
	size_t n_upstreams;
	uint64_t last_update_ticket; /* of `erlmcp-admin upstreams update` */
	int64_t sync_checked_us;     /* last check of member catch-up after a partition */
	int64_t render_us;           /* how long the last scrape took */
	struct active_alarm *alarms; /* owned */
	size_t n_alarms;
	int64_t cpu_us;     /* node_cpu_us() at the last member report */
	int64_t paused_ms;  /* length of the last process stall, or 0 */
	int64_t resumed_us; /* when that stall ended */
	struct peer_states peer_states;
	struct record_keepers keepers;
	struct commit_watch commit_watch;
	int64_t started_us;                  /* start time (CLOCK_BOOTTIME) */
	int64_t first_served_us;             /* when this process first began serving, or 0 */
	struct explain_transition *decision; /* latest state transition, or NULL; owned */
	char leader[NODE_NAME_MAX];          /* most recently logged leader */
	bool countdown_expired; /* the minority shutdown countdown expired in a dry run */
	bool running;           /* startup has completed */
	bool closed;            /* closing of all components has begun */
	bool stopping;          /* shutdown has been requested */
	bool stop_now;          /* the shutdown does not wait for anything */
	struct node_drain drain;
	struct departure *departures; /* a list; see departures.h */
	int64_t handover_prolonged_us;

	bool lost_disk;                    /* has a lost-disk marker and awaits admission */
	bool reset;                        /* restart as a new, empty incarnation when stopped */
	char reset_reason[ALARM_TEXT_MAX]; /* why the reset is needed */
	int exit_code;
};

/* Return the monotonic time in microseconds (CLOCK_BOOTTIME). arg is unused. */
int64_t node_now_us(void *arg);

/* Return the wall-clock time in milliseconds since the Unix epoch. arg is unused. */
int64_t node_wall_ms(void *arg);

/* Return 64 random bits. arg is unused. */
uint64_t node_random(void *arg);
/* Return the CPU time used by the calling thread, in microseconds. */
int64_t node_cpu_us(void);

/* Log an error, including the fix, when the format version of the cluster's replicated state is
 * newer than this node supports. */
void node_log_unsupported_version(struct node *n);

/* Log that the node is starting. */
void node_log_start(struct node *n);

/* Handle an event from the replica core and report it to the log and the flight recorder. arg is
 * the node. */
void node_on_core_event(void *arg, const struct core_event *ev);
/* Raise an alarm that concerns no particular peer, or replace its text. A NULL detail clears it. */
void node_set_alarm(struct node *n, enum alarm alarm, const char *detail);
/* Network callback: log that a member is still unreachable, and why. arg is the node. */
void node_on_peer_unreachable(void *arg, const char *peer, enum net_obstacle obstacle,
                              const char *reason);

/* Fill in the status report that this node sends to the other members, and run the periodic data
 * directory, MTU and HTTP checks. Callback for struct core_ops; arg is the node. */
void node_build_report(void *arg, struct member_report *ret);

/* Open the Erlang distribution network and forward its events to the replica core. On failure, logs
 * the error and returns false. */
bool node_open_net(struct node *n);
/* Return true once every member is known to support encrypted links, so that none may use plain
 * text with another host. */
bool node_requires_encryption(const struct node *n);

/* Begin a graceful shutdown that ends with exit_code, and log the reason. With EXIT_STOPPED, the
 * node first drains for up to drain_timeout. A second call skips the wait. */
void node_stop(struct node *n, int exit_code, const char *reason);

/* Like node_stop() with EXIT_STOPPED, but wait at most wait_us microseconds for calls, and not at
 * all for load balancers. */
void node_stop_within(struct node *n, int64_t wait_us, const char *reason);

/* Exit with EXIT_DISK without returning to the event loop, because a write failed while the storage
 * was closing. This is as safe as a crash: nothing has been acknowledged since the close began. */
[[noreturn]] void node_abandon_storage(void);

/* Start draining without stopping, with a new deadline, or return to normal operation if draining
 * is false. Returns false, and does nothing, if the node is starting or stopping. */
bool node_drain(struct node *n, bool draining);

/* Record the HTTP thread's report of the work that remains while draining. Copies status. */
void node_on_drain_status(struct node *n, const struct drain_status *status);

/* Initialize n->api, the context on which the functions in src/node/api operate. */
void node_init_api(struct node *n);

/* Handle a command received on the control socket. id identifies the request for the reply; arg is
 * the node. */
void node_on_control(void *arg, uint64_t id, const char *command, const char *const *args,
                     size_t n_args);

/* Handle a remote procedure call from another Erlang node. arg is the node. */
void node_on_call(void *arg, const struct net_call *call);

#endif
