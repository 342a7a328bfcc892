# The load generator. Built where libnghttp2 is: `make bench` installs it, nothing else needs it.
nghttp2_dep = dependency('libnghttp2', required: get_option('bench'))
if nghttp2_dep.found()
  bench_exe = executable('erlmcp-bench', 'main.c', 'load.c', 'erlmcp.c', 'redis.c', 'etcd.c', 'mcp.c', 'histogram.c', 'probe.c', 'usage.c',
    include_directories: src_inc, dependencies: [base_dep, store_dep, http_dep, channel_dep, http_io_dep, nghttp2_dep])
endif
# What open event streams cost: tools/bench.sh streams
executable('erlmcp-streams', 'streams.c', include_directories: src_inc, dependencies: [base_dep, channel_dep, http_io_dep], build_by_default: false)
