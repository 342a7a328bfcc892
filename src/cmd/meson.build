# The programs, one per subdirectory.
epmd_src = files('epmd/main.c')
epmd_deps = [base_dep, net_dep, dist_dep, epmd_dep]
epmd_exe = executable('epmd', epmd_src, dependencies: epmd_deps, install: true)

erl_src = files('erl/builtins.c', 'erl/main.c', 'erl/tls_options.c')
erl_deps = [base_dep, eval_dep, erlang_net_dep, config_dep, cli_dep]
erl_exe = executable('erl', erl_src, dependencies: erl_deps, install: true)

erlmcp_src = files('erlmcp/local_cluster.c', 'erlmcp/local_config.c', 'erlmcp/log_filter.c',
  'erlmcp/main.c', 'erlmcp/run.c', 'erlmcp/serve.c', 'erlmcp/serve_nodes.c', 'erlmcp/stdio.c',
  'erlmcp/supervisor.c', 'erlmcp/upstream_command.c', 'erlmcp/validate.c')
erlmcp_src += files('erlmcp/init.c', 'erlmcp/init_filter.c')
# `erlmcp init` finds its script in ../scripts, as in an installation.
run_command('ln', '-sfnr', meson.project_source_root() / 'scripts',
  meson.project_build_root() / 'src/scripts', check: true)
erlmcp_deps = [base_dep, os_dep, net_dep, http_io_dep, config_dep, bridge_dep, upstream_dep,
  api_dep, node_dep, cli_dep]
erlmcp_exe = executable('erlmcp', erlmcp_src, hold_point_src, c_args: hold_point_args,
  dependencies: erlmcp_deps, install: true)

# A library, so that unit tests and fuzzers can link the subcommands.
admin_src = files('admin/doctor/doctor.c', 'admin/doctor/host.c', 'admin/doctor/mtu.c',
  'admin/doctor/net.c', 'admin/doctor/proxy.c', 'admin/drain.c',
  'admin/explain.c', 'admin/may_stop.c', 'admin/members.c', 'admin/metrics.c',
  'admin/backup.c', 'admin/offline.c', 'admin/recover.c', 'admin/resolve.c', 'admin/restore.c',
  'admin/sync.c',
  'admin/timeline/clock.c', 'admin/timeline/downtime.c', 'admin/timeline/incident.c',
  'admin/timeline/order.c', 'admin/timeline/print.c',
  'admin/timeline/timeline.c', 'admin/upstreams.c', 'admin/logs.c')
admin_src += files('admin/pack_backup.c', 'admin/pack_choice.c', 'admin/pack_lists.c',
  'admin/pack_restore.c')
admin_src += files('admin/bug_report/allowlist.c', 'admin/bug_report/bug_report.c',
  'admin/bug_report/tar.c')
admin_deps = [base_dep, os_dep, net_dep, control_dep, term_dep, erlang_net_dep, store_dep,
  cluster_dep, metrics_dep, config_dep, mcp_dep, node_dep, cli_dep]
admin_lib = static_library('erlmcp_admin', admin_src, dependencies: admin_deps, kwargs: module_args)
admin_dep = declare_dependency(link_with: admin_lib, dependencies: admin_deps,
  include_directories: src_inc)
admin_exe = executable('erlmcp-admin', 'admin/main.c', dependencies: admin_dep, install: true)
