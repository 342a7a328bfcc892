# Assembles the modules into a running node.
node_src = files(
  'changes.c', 'clock.c', 'config_check.c', 'endpoints.c', 'events.c', 'features.c', 'functions.c',
  'http_endpoint.c', 'identity_file.c', 'jobs.c', 'loading.c', 'main.c', 'memory_budgets.c',
  'node_links.c', 'offline_recovery.c', 'sandbox_cluster.c', 'sandbox_options.c', 'stop.c', 'thread_requests.c',
  'health/health.c', 'health/health_inputs.c', 'health/rollout.c',
  'metrics/host_stats.c', 'metrics/metrics_gather.c', 'metrics/node_metrics.c',
  'recorder/keepers.c', 'recorder/peer_states.c', 'recorder/recent_lines.c', 'recorder/recorder.c',
  'status/explain.c', 'status/explain_json.c', 'status/live_json.c', 'status/node_limits.c',
  'status/report.c', 'status/peer_events.c', 'status/service_view.c', 'status/status.c', 'status/status_json.c',
  'status/sync_json.c', 'status/timing_advice.c', 'status/upstreams_json.c',
  'watch/commit_watch.c', 'watch/data_watch.c', 'watch/http_watch.c', 'watch/kernel_watch.c',
  'watch/link_watch.c',
  'watch/path_watch.c', 'watch/rollout_watch.c', 'watch/settings_watch.c', 'watch/tls_watch.c',
  'watch/upstream_watch.c',
)
node_src += files('backup_check.c', 'departures.c')
node_src += files('confinement_check.c', 'diagnostics.c', 'exposure_check.c', 'revision_check.c',
  'next_start.c', 'start_check.c')
node_deps = [base_dep, os_dep, net_dep, http_io_dep, control_dep, eval_dep,
  erlang_net_dep, store_dep, cluster_dep, consensus_dep, replica_dep, metrics_dep, config_dep,
  provider_dep, upstream_dep, frontend_dep, gateway_dep, feature_dep, dashboard_dep, api_dep]
node_lib = static_library('erlmcp_node', node_src, dependencies: node_deps, kwargs: module_args)
node_dep = declare_dependency(link_with: node_lib, dependencies: node_deps,
  include_directories: src_inc)
