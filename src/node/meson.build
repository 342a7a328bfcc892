# The status as JSON: pure.
status_lib = static_library('erlmcp_status', files('explain_json.c', 'health.c', 'status_json.c', 'upstreams_json.c'),
  include_directories: src_inc, dependencies: [base_dep, cluster_dep, metrics_dep, json_dep])
status_dep = declare_dependency(link_with: status_lib, include_directories: src_inc, dependencies: [base_dep, cluster_dep, metrics_dep, json_dep])

node_src = files('client_endpoint.c', 'clock.c', 'commit_watch.c', 'data_watch.c', 'upstream_watch.c', 'endpoints.c', 'events.c', 'explain.c', 'functions.c', 'host_figures.c', 'http_endpoint.c', 'http_watch.c',
  'identity_file.c', 'jobs.c', 'live_json.c', 'loading.c', 'main.c', 'metrics_gather.c', 'node_limits.c', 'node_links.c',
  'node_metrics.c', 'operator_tools.c', 'path_watch.c', 'peer_states.c', 'recent_lines.c', 'recorder.c', 'report.c', 'rescue.c', 'routes.c', 'status.c', 'stop.c', 'sync_json.c')
node_lib = static_library('erlmcp_node', node_src, include_directories: src_inc, dependencies: [api_dep, frontend_dep, replica_dep, status_dep, metrics_dep, json_dep, config_dep, base_dep, durable_dep, term_dep, eval_dep, dist_dep, cluster_dep, session_dep, consensus_dep, http_dep, io_dep])
node_dep = declare_dependency(link_with: node_lib, include_directories: src_inc, dependencies: [api_dep, frontend_dep, replica_dep, status_dep, metrics_dep, config_dep, base_dep, durable_dep, term_dep, eval_dep, dist_dep, cluster_dep, session_dep, consensus_dep, http_dep, io_dep])
