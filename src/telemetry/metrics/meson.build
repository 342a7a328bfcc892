# Metric definitions and Prometheus exposition.
metrics_src = files('call_stats.c', 'exposition.c', 'histogram.c', 'metrics.c', 'metrics_write.c',
  'metrics_render.c', 'metrics_runbook.c', 'metrics_table.c', 'metrics_view.c',
  'upstream_stats.c')
metrics_deps = [base_dep, cluster_dep, m_dep]
metrics_lib = static_library('erlmcp_metrics', metrics_src, dependencies: metrics_deps,
  kwargs: module_args)
metrics_dep = declare_dependency(link_with: metrics_lib, dependencies: metrics_deps,
  include_directories: src_inc)
