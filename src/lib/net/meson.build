# TCP listeners, sockets, TLS, name resolution and connection limits.
net_src = files('conn_limiter.c', 'handshake_pacer.c', 'listener.c', 'log_throttle.c',
  'outgoing.c', 'own_address.c', 'resolver.c', 'socket.c', 'tcp_request.c', 'tls.c',
  'tls_psk.c')
net_deps = [base_dep, uv_dep, ssl_dep, crypto_dep, threads_dep]
net_lib = static_library('erlmcp_net', net_src, dependencies: net_deps, kwargs: module_args)
net_dep = declare_dependency(link_with: net_lib, dependencies: net_deps,
  include_directories: src_inc)
