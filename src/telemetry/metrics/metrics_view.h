/* The values served at /metrics, collected at one point in time.
 *
 * Fields are named after their metrics, which metrics_table.c describes. All values are doubles, as
 * in Prometheus. NaN omits the sample. */
#ifndef TELEMETRY_METRICS_METRICS_VIEW_H
#define TELEMETRY_METRICS_METRICS_VIEW_H

#include <stddef.h>

#include "replication/cluster/cluster.h"
#include "telemetry/metrics/metrics.h"
#include "telemetry/metrics/upstream_stats.h"

/* Array sizes for the network devices and resource limits reported in one scrape. */
enum {
	METRICS_DEVICES_MAX = 64,     /* enough network devices for a host with many containers */
	METRICS_DEVICE_NAME_MAX = 32, /* IFNAMSIZ is 16 */
	METRICS_LIMITS_MAX = 72,
};

/* Metric values for one expected cluster member. NaN omits the sample. */
struct metrics_peer {
	const char *node;
	double up;
	double reachable;
	double reverse_reachable;
	double voter;
	double last_contact_seconds;
	double losses;
	double returns;
	double lag_entries;
	double link_up;
	double link_rtt_seconds;
	double link_received_bytes;
	double link_sent_bytes;
	double link_reconnects;
	double link_queued_bytes;
	double raft_leader;
	double raft_match_index;
};

/* Metric values for one network interface. */
struct metrics_device {
	char name[METRICS_DEVICE_NAME_MAX];
	double receive_errors;
};

/* The usage, maximum and rejection count of one resource limit. */
struct metrics_limit {
	const char *name; /* static string */
	double in_use;    /* NaN if the limit applies to each of many objects */
	double limit;
	double refusals;
};

/* All metric values for one scrape. NaN omits the sample. Every field from erlang_cluster_members
 * onward must be a double. */
struct metrics_view {
	const struct metrics *recorded;
	const char *node;
	char cluster_id[24]; /* empty if the node has no cluster ID */
	enum cluster_state state;
	unsigned alarms_active[ALARM_COUNT];
	size_t n_peers;
	struct metrics_peer peers[2 * MEMBERS_MAX];
	size_t n_devices;
	struct metrics_device devices[METRICS_DEVICES_MAX];
	const struct upstream_stats *upstreams; /* borrowed */
	size_t n_upstreams;
	size_t n_limits;
	struct metrics_limit limits[METRICS_LIMITS_MAX];

	double erlang_cluster_members;
	double erlang_expected_members;
	double auto_recovery_success_ratio;
	double serving;
	double fenced;
	double in_minority;
	double stopping;
	double draining;
	double draining_calls;
	double loading;
	double loading_read_bytes;
	double loading_size_bytes;
	double load_seconds;
	double state_age_seconds;
	double reachable_members;
	double needed_members;
	double failure_tolerance;
	double configured_voters;
	double quorum_size;
	double quorum_mismatch;
	double lease_remaining_seconds;
	double shutdown_countdown_seconds;
	double partition_active;
	double partitions;
	double connections_refused;
	double raft_term;
	double raft_term_changes;
	double raft_is_leader;
	double raft_leader_known;
	double raft_leader_changes;
	double raft_leader_deaths;
	double raft_stored_index;
	double raft_commit_index;
	double raft_applied_index;
	double raft_election_timeout_seconds;
	double log_bytes;
	double state_disk_bytes;
	double snapshots;
	double snapshots_damaged;
	double snapshot_seconds;
	double snapshot_written_bytes;
	double snapshot_kept_bytes;
	double snapshot_step_seconds;
	double data_disk_free_bytes;
	double data_disk_size_bytes;
	double last_backup_timestamp_seconds;
	double sessions;
	double state_index;
	double results_discarded;
	double consistency_rounds;
	double consistency_failures;
	double consistency_mismatches;
	double consistency_replacements;
	double consistency_last_index;
	double consistency_last_equal;
	double consistency_verified_index;
	double state_damaged;
	double scrub_sweeps;
	double scrub_objects;
	double sync_running;
	double sync_size_bytes;
	double sync_fetched_bytes;
	double sync_elapsed_seconds;
	double sync_transfers;
	double requests_pending;
	double evaluations_running;
	double http_connections;
	double http_certificate_expiry; /* Unix time in seconds; NAN without TLS */
	double dist_certificate_expiry;
	double public_certificate_expiry;
	double http_evicted_connections;
	double http_refused_connections;
	double scrape_render_seconds;
	double clock_jumps;
	double clock_jump_seconds;
	double process_cpu_seconds;
	double process_open_fds;
	double process_max_fds;
	double process_resident_memory_bytes;
	double process_virtual_memory_bytes;
	double process_virtual_memory_max_bytes;
	double process_start_time_seconds;
};

/* Initialize `v` with the values derived from `recorded`, which must outlive it. All other values
 * are NaN or empty. */
void metrics_view_init(struct metrics_view *v, const struct metrics *recorded);

/* Fill in the cluster, Raft and per-member metrics of `v`. Member names are borrowed from `c`. */
void metrics_view_set_cluster(struct metrics_view *v, const struct cluster_status *c,
                              const struct raft_view *raft, int64_t now_us);

/* Return the metrics of the member named `node`, or NULL if it is not an expected member. */
struct metrics_peer *metrics_view_find_peer(struct metrics_view *v, const char *node);

#endif
