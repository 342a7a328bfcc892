/* Callbacks in metrics_table for metrics with custom labels. Each writes all samples of one metric
 * from `v` to `x`. */
#ifndef METRICS_METRICS_PUT_H
#define METRICS_METRICS_PUT_H

struct exposition;
struct metrics_view;

/* Write the receive error count of each network device. */
void put_node_network_receive_errors(struct exposition *x, const struct metrics_view *v);

/* Write the target of each metric in runbook RB-010. */
void put_runbook_target(struct exposition *x, const struct metrics_view *v);

/* Write the measured value of each metric in runbook RB-010. */
void put_runbook_value(struct exposition *x, const struct metrics_view *v);

/* Write the numbers of automatic and manual partition recoveries. */
void put_partition_recoveries(struct exposition *x, const struct metrics_view *v);

/* Write 1 for the node's current cluster state and 0 for the others. */
void put_node_state(struct exposition *x, const struct metrics_view *v);

/* Write the number of transitions into each cluster state. */
void put_state_changes(struct exposition *x, const struct metrics_view *v);

/* Write the numbers of started, aborted and expired minority shutdown countdowns. */
void put_shutdown_countdowns(struct exposition *x, const struct metrics_view *v);

/* Write 1 for each active alarm and 0 for the others. */
void put_alarm_active(struct exposition *x, const struct metrics_view *v);

/* Write the number of times each alarm was raised. */
void put_alarms(struct exposition *x, const struct metrics_view *v);

/* Write the current usage of each resource limit, where known. */
void put_limit_in_use(struct exposition *x, const struct metrics_view *v);

/* Write the value of each resource limit. */
void put_limit(struct exposition *x, const struct metrics_view *v);

/* Write the number of rejections caused by each resource limit. */
void put_limit_refusals(struct exposition *x, const struct metrics_view *v);

/* Write the request latency histograms, by endpoint and operation. */
void put_operation_seconds(struct exposition *x, const struct metrics_view *v);

/* Write the request counts, by endpoint and outcome. */
void put_operations(struct exposition *x, const struct metrics_view *v);

/* Write the HTTP response counts, by status code. */
void put_http_requests(struct exposition *x, const struct metrics_view *v);

/* Write 0 for each upstream that is starting or has failed, and 1 for the others. */
void put_upstream_up(struct exposition *x, const struct metrics_view *v);

/* Write the tool count of each upstream. */
void put_upstream_tools(struct exposition *x, const struct metrics_view *v);

/* Write the number of processes or connections of each upstream. */
void put_upstream_processes(struct exposition *x, const struct metrics_view *v);

/* Write the restart count of each upstream. */
void put_upstream_restarts(struct exposition *x, const struct metrics_view *v);

/* Write the call latency histogram of each upstream. */
void put_upstream_seconds(struct exposition *x, const struct metrics_view *v);

/* Write an info sample labeled with the erlmcp version and the compiler. */
void put_build_info(struct exposition *x, const struct metrics_view *v);

/* Write an info sample labeled with the node name and the cluster ID. */
void put_cluster_info(struct exposition *x, const struct metrics_view *v);

#endif
