/* Callbacks in metrics_table for metrics with custom labels. Each writes all samples of one metric
 * from `v` to `x`. */
#ifndef TELEMETRY_METRICS_METRICS_WRITE_H
#define TELEMETRY_METRICS_METRICS_WRITE_H

struct exposition;
struct metrics_view;

/* Write Prometheus samples to x: the receive error count of each network device. */
void metrics_write_node_network_receive_errors(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the target of each partition detection and recovery metric in
 * runbook RB-010. */
void metrics_write_runbook_target(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the measured value of each partition detection and recovery metric
 * in runbook RB-010. */
void metrics_write_runbook_value(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the numbers of automatic and manual partition recoveries. */
void metrics_write_partition_recoveries(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: 1 for the node's current cluster state and 0 for the others. */
void metrics_write_node_state(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the number of transitions into each cluster state. */
void metrics_write_state_changes(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the numbers of started, aborted and expired minority shutdown
 * countdowns. */
void metrics_write_shutdown_countdowns(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: 1 for each active alarm and 0 for the others. */
void metrics_write_alarm_active(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the number of times each alarm was raised. */
void metrics_write_alarms(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the current usage of each resource limit, where known. */
void metrics_write_limit_in_use(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the value of each resource limit. */
void metrics_write_limit(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the number of rejections caused by each resource limit. */
void metrics_write_limit_refusals(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the request latency histograms, by endpoint and operation. */
void metrics_write_operation_seconds(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the request counts, by endpoint and outcome. */
void metrics_write_operations(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the HTTP response counts, by status code. */
void metrics_write_http_requests(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: 0 for each upstream that is starting or has failed, and 1 for the
 * others. */
void metrics_write_upstream_up(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the tool count of each upstream. */
void metrics_write_upstream_tools(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the number of processes or connections of each upstream. */
void metrics_write_upstream_processes(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the restart count of each upstream. */
void metrics_write_upstream_restarts(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: upstream_stats.memory of each stdio upstream. */
void metrics_write_upstream_memory(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: upstream_stats.queued of each stdio upstream. */
void metrics_write_upstream_queued(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: upstream_stats.processes_max of each stdio upstream. */
void metrics_write_upstream_processes_max(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: upstream_stats.evictions of each stdio upstream. */
void metrics_write_upstream_evictions(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: upstream_stats.memory_kills of each stdio upstream. */
void metrics_write_upstream_memory_kills(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: upstream_stats.rejections of each stdio upstream. */
void metrics_write_upstream_rejections(struct exposition *x, const struct metrics_view *v);

/* Write a Prometheus sample to x: upstream_stats.node_processes_max, if there is an upstream. */
void metrics_write_upstream_node_processes_max(struct exposition *x, const struct metrics_view *v);

/* Write a Prometheus sample to x: upstream_stats.node_memory_max, if there is an upstream. */
void metrics_write_upstream_node_memory_max(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: the call latency histogram of each upstream. */
void metrics_write_upstream_seconds(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: upstream_stats.health.failures of each upstream. */
void metrics_write_upstream_failures(struct exposition *x, const struct metrics_view *v);

/* Write Prometheus samples to x: upstream_stats.failing of each upstream. */
void metrics_write_upstream_failing(struct exposition *x, const struct metrics_view *v);

/* Write a Prometheus info sample labeled with the erlmcp version and the compiler to x. */
void metrics_write_build_info(struct exposition *x, const struct metrics_view *v);

/* Write a Prometheus info sample labeled with the node name and the cluster ID to x. */
void metrics_write_cluster_info(struct exposition *x, const struct metrics_view *v);

#endif
