# Distribution connections to peers and Erlang nodes.
erlang_net_src = files('blocking_client.c', 'conn.c', 'handshake.c', 'link.c', 'listen.c',
  'liveness.c', 'net.c', 'peer.c', 'rpc.c', 'secure.c', 'tcp_info.c')
erlang_net_deps = [base_dep, net_dep, term_dep, dist_dep, epmd_dep, uv_dep, crypto_dep]
erlang_net_lib = static_library('erlmcp_erlang_net', erlang_net_src, dependencies: erlang_net_deps,
  kwargs: module_args)
erlang_net_dep = declare_dependency(link_with: erlang_net_lib, dependencies: erlang_net_deps,
  include_directories: src_inc)
