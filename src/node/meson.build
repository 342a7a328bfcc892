# Assembles the modules into a running node.
node_src = files('clock.c', 'changes.c', 'commit_watch.c', 'data_watch.c', 'endpoints.c',
  'events.c', 'explain.c', 'explain_json.c', 'features.c', 'functions.c', 'health.c', 'health_inputs.c', 'host_stats.c',
  'http_endpoint.c', 'http_watch.c', 'identity_file.c', 'jobs.c', 'kernel_watch.c', 'live_json.c', 'loading.c',
  'main.c', 'memory_budgets.c', 'metrics_gather.c', 'node_limits.c', 'node_links.c',
  'node_metrics.c', 'offline_recovery.c', 'path_watch.c', 'peer_states.c',
  'recent_lines.c', 'recorder.c', 'report.c',
  'sandbox_cluster.c', 'sandbox_options.c', 'service_view.c', 'settings_watch.c', 'status.c', 'status_json.c', 'stop.c',
  'sync_json.c', 'timing_advice.c', 'tls_watch.c', 'rollout.c', 'rollout_watch.c', 'upstream_watch.c', 'upstreams_json.c')
node_src += files('config_check.c')
node_deps = [base_dep, os_dep, net_dep, http_io_dep, control_dep, eval_dep,
  erlang_net_dep, store_dep, cluster_dep, consensus_dep, replica_dep, metrics_dep, config_dep,
  provider_dep, upstream_dep, frontend_dep, gateway_dep, feature_dep, dashboard_dep, api_dep]
node_lib = static_library('erlmcp_node', node_src, dependencies: node_deps, kwargs: module_args)
node_dep = declare_dependency(link_with: node_lib, dependencies: node_deps,
  include_directories: src_inc)
