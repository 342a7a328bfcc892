net_echo = executable('net_echo', 'net_echo.c', dependencies: [erlang_net_dep, uv_dep])
test('dist_interop', find_program('dist_interop.sh'), args: [net_echo, epmd_exe], suite: ['area-interop', 'ci-sanitized'], protocol: 'tap',
  timeout: 240, is_parallel: false)
