# The HTTP server, client and built-in load balancer.
http_io_src = files('ca_cache.c', 'client.c', 'cookies.c', 'fetch.c', 'pool.c', 'proxy.c', 'server.c',
  'proxy_env.c', 'socket.c')
http_io_deps = [base_dep, os_dep, net_dep, http_dep, uv_dep, curl_dep, jansson_dep]
http_io_lib = static_library('erlmcp_http_io', http_io_src, dependencies: http_io_deps,
  kwargs: module_args)
http_io_dep = declare_dependency(link_with: http_io_lib, dependencies: http_io_deps,
  include_directories: src_inc)
