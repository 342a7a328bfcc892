# The load generator. It requires libnghttp2, which `make bench` and `make test` install.
nghttp2_dep = dependency('libnghttp2', required: get_option('bench'))
if nghttp2_dep.found()
  bench_exe = executable('erlmcp-bench', 'main.c', 'load.c', 'erlmcp.c', 'redis.c', 'etcd.c', 'mcp.c',
    'mcp_upstream.c', 'histogram.c', 'probe.c', 'tls.c', 'usage.c',
    include_directories: src_inc, dependencies: [base_dep, store_dep, http_dep, channel_dep, http_io_dep, nghttp2_dep,
      dependency('openssl'), dependency('threads')])
endif
# Measures the cost of open event streams: tools/bench.sh streams
executable('erlmcp-streams', 'streams.c', include_directories: src_inc, dependencies: [base_dep, channel_dep, http_io_dep], build_by_default: false)
