# The EPMD server and client.
epmd_src = files('client.c', 'daemon.c', 'register.c', 'server.c')
epmd_deps = [base_dep, net_dep, dist_dep, uv_dep]
epmd_lib = static_library('erlmcp_epmd', epmd_src, dependencies: epmd_deps, kwargs: module_args)
epmd_dep = declare_dependency(link_with: epmd_lib, dependencies: epmd_deps,
  include_directories: src_inc)
