# Settings and logging.
config_src = files('config.c', 'config_cookie.c', 'config_keys.c', 'config_nearest.c', 'drop_ins.c',
  'config_print.c', 'config_report.c', 'config_sources.c', 'config_system.c', 'config_values.c', 'config_vm_args.c',
  'config_sections.c', 'config_timing.c', 'log.c', 'settings.c', 'vmargs.c',
  'weak_cookie.c')
config_deps = [base_dep, os_dep, term_dep, eval_dep, store_dep, cluster_dep, crypto_dep]
config_lib = static_library('erlmcp_config', config_src, dependencies: config_deps,
  kwargs: module_args)
config_dep = declare_dependency(link_with: config_lib, dependencies: config_deps,
  include_directories: src_inc)
