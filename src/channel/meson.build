# The binary client protocol for direct access to the store.
channel_src = files('server.c', 'wire.c')
channel_deps = [base_dep, net_dep, uv_dep, crypto_dep]
channel_lib = static_library('erlmcp_channel', channel_src, dependencies: channel_deps,
  kwargs: module_args)
channel_dep = declare_dependency(link_with: channel_lib, dependencies: channel_deps,
  include_directories: src_inc)
