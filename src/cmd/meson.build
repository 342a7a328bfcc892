# Programs
epmd_exe = executable('epmd', 'epmd.c', dependencies: [io_dep, dist_dep, base_dep, uv_dep], install: true)

cli_src = files('aside.c', 'cli.c', 'cli_pages.c')
show_src = files('page.c', 'show.c', 'show_members.c')
erlmcp_src = [files('erlmcp.c', 'erlmcp_run.c', 'erlmcp_serve.c', 'erlmcp_stdio.c', 'news.c', 'own_guard.c', 'own_node.c', 'own_settings.c', 'serve_nodes.c'), cli_src, show_src]
erlmcp_deps = [node_dep, config_dep, control_dep, jansson_dep, bridge_dep, http_client_dep]
erlmcp_exe = executable('erlmcp', erlmcp_src, dependencies: erlmcp_deps, install: true)
incident_dep = declare_dependency(sources: files('page.c', 'incident.c', 'incident_alarms.c', 'incident_clock.c', 'incident_html.c', 'incident_order.c', 'incident_print.c', 'incident_summary.c'),
  include_directories: src_inc, dependencies: [base_dep, json_dep, web_dep])
admin_src = files(
  'admin.c',
  'doctor.c',
  'doctor_host.c',
  'doctor_net.c',
  'doctor_size.c',
  'explain.c',
  'may_stop.c',
  'members.c',
  'metrics.c',
  'recover.c',
  'remote.c',
  'resolve.c',
  'incident.c',
  'incident_alarms.c',
  'incident_clock.c',
  'incident_html.c',
  'incident_order.c',
  'incident_print.c',
  'incident_summary.c',
  'sync.c',
  'timeline.c',
  'upstreams.c',
  'whatif.c',
)
admin_exe = executable('erlmcp-admin', admin_src, cli_src, show_src, dependencies: [node_dep, web_dep, config_dep, control_dep, jansson_dep], install: true)
erl_exe = executable('erl', 'erl.c', 'erl_host.c', dependencies: [config_dep, eval_dep, io_dep], install: true)
