# Confinement of upstream processes with Landlock and seccomp.
sandbox_src = files('allowed_calls.c', 'attributes.c', 'caller.c', 'cgroup.c', 'cluster_file.c', 'datagrams.c',
  'deletion.c', 'destinations.c', 'disk_monitor.c', 'filter.c', 'held_files.c', 'home.c',
  'host_network.c', 'installation.c', 'launcher.c', 'network.c', 'policy.c', 'ports.c', 'probe.c', 'processes.c',
  'relay.c', 'requirements.c', 'ruleset.c', 'socket_filter.c', 'socket_table.c', 'sockets.c',
  'home_entry.c', 'host_paths.c', 'launcher_strings.c', 'package_home.c', 'refusal.c', 'supervisor.c',
  'pack_file.c', 'pack_scan.c', 'packer.c', 'tar_stream.c')
sandbox_deps = [base_dep, crypto_dep, seccomp_dep, dependency('threads')]
sandbox_lib = static_library('erlmcp_sandbox', sandbox_src, dependencies: sandbox_deps,
  kwargs: module_args)
sandbox_dep = declare_dependency(link_with: sandbox_lib, dependencies: sandbox_deps,
  include_directories: src_inc)
