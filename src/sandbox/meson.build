# Confinement of upstream processes with Landlock and seccomp.
sandbox_src = files('attributes.c', 'caller.c', 'cluster_file.c', 'datagrams.c', 'destinations.c',
  'network.c', 'ports.c', 'processes.c', 'socket_filter.c', 'socket_table.c', 'sockets.c', 'supervisor.c',
  'filter.c', 'home.c', 'installation.c', 'launcher.c', 'policy.c',
  'ruleset.c')
sandbox_src += files('disk_monitor.c', 'held_files.c', 'host_network.c', 'probe.c', 'requirements.c')
sandbox_deps = [base_dep, seccomp_dep, dependency('threads')]
sandbox_lib = static_library('erlmcp_sandbox', sandbox_src, dependencies: sandbox_deps,
  kwargs: module_args)
sandbox_dep = declare_dependency(link_with: sandbox_lib, dependencies: sandbox_deps,
  include_directories: src_inc)
