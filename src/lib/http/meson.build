# The HTTP/1.1 protocol, without I/O.
http_src = files('balance.c', 'chunked.c', 'conn.c', 'forwarding.c', 'head.c', 'response.c')
http_lib = static_library('erlmcp_http', http_src, dependencies: [base_dep, llhttp_dep],
  kwargs: module_args)
http_dep = declare_dependency(link_with: http_lib, dependencies: base_dep,
  include_directories: src_inc)
