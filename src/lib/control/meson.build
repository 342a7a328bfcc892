# The local control socket used by the command-line tools.
control_src = files('client.c', 'server.c', 'wire.c')
control_deps = [base_dep, net_dep, crypto_dep, uv_dep]
control_lib = static_library('erlmcp_control', control_src, dependencies: control_deps,
  kwargs: module_args)
control_dep = declare_dependency(link_with: control_lib, dependencies: control_deps,
  include_directories: src_inc)
