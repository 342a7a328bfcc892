# The load generator and the upstream of `make bench-mcp`.
executable('erlmcp-bench', 'main.c', 'load.c', 'mcp.c', 'mcp_upstream.c', 'histogram.c', 'tls.c', 'usage.c',
  include_directories: src_inc,
  dependencies: [base_dep, http_dep, http_io_dep, dependency('openssl'), dependency('threads')])
