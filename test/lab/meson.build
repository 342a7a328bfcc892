# The lab: hosts as network namespaces. Its tests skip themselves where those are not allowed.
wire_exe = executable('wire', 'wire.c', include_directories: src_inc)
writer_exe = executable('writer', 'writer.c', files('../support/disk_node.c'), dependencies: consensus_dep,
  include_directories: [src_inc, test_inc])

# A simulated next release with a newer state version. next_release.c overrides the library's symbols.
next_exe = executable('erlmcp-next', erlmcp_src, 'next_release.c', dependencies: erlmcp_deps, include_directories: src_inc)
# A node with an additional HTTP route, linked the same way.
events_exe = executable('erlmcp-events', erlmcp_src, 'events.c', dependencies: erlmcp_deps, include_directories: src_inc)
freeze_exe = executable('freeze', 'freeze.c')
executable('small_server', 'small_server.c')
# Shifts the wall clock of one process.
shift_lib = shared_library('wallclock', 'wallclock.c')
# Slows down the fsync() calls of one process.
slowsync_lib = shared_library('slowsync', 'slowsync.c')

python = find_program('python3')
lab_env = {'LAB_BUILD': meson.project_build_root(), 'PYTHONDONTWRITEBYTECODE': '1'}

# One line per test_NAME.py: name, area, scheduling.
#
# `make test` runs the area 'core' and `make test-system` runs the others. 'core' and 'gateway' use
# the sanitizer build, so tests that measure memory or latency belong in 'load'. A file may run in
# parallel with others if it mostly waits and depends on no interval shorter than a few seconds.
parallel = true
serial = false
lab_tests = [
  ['gateway', 'core', serial],
  ['mcp_failures', 'core', serial],

  ['audit', 'gateway', parallel],
  ['busy', 'gateway', serial],
  ['calls', 'gateway', parallel],
  ['deadlines', 'gateway', parallel],
  ['drain', 'gateway', parallel],
  ['differential', 'gateway', parallel],
  ['erlang', 'gateway', serial],
  ['examples', 'gateway', parallel],
  ['forwarding', 'gateway', serial],
  ['gateway_config', 'gateway', parallel],
  ['gateway_http', 'gateway', parallel],
  ['gateway_nodes', 'gateway', serial],
  ['http_sessions', 'gateway', parallel],
  ['isolation', 'gateway', parallel],
  ['keys', 'gateway', parallel],
  ['access_rules', 'gateway', parallel],
  ['catalog', 'gateway', parallel],
  ['mcp', 'gateway', serial],
  ['admin_tools', 'gateway', parallel],
  ['oauth', 'gateway', parallel],
  ['pipeline', 'gateway', parallel],
  ['validate', 'gateway', parallel],
  ['upstream_logs', 'gateway', parallel],
  ['user_values', 'gateway', parallel],
  ['moves', 'gateway', parallel],
  ['placement', 'gateway', parallel],
  ['principal_limits', 'gateway', parallel],
  ['quick_start', 'gateway', serial],
  ['retries', 'gateway', serial],
  ['sandbox', 'gateway', parallel],
  ['stdio', 'gateway', serial],
  ['tls', 'gateway', serial],
  ['telemetry', 'gateway', serial],

  ['balancers', 'load', serial],
  ['events', 'load', serial],
  ['latency', 'load', serial],
  ['limits', 'load', parallel],
  ['process_limits', 'load', parallel],
  ['memory', 'load', serial],
  ['connection_floods', 'load', serial],

  ['addresses', 'cluster', parallel],
  ['consistency', 'cluster', serial],
  ['clients', 'cluster', serial],
  ['cluster', 'cluster', serial],
  ['errors', 'cluster', serial],
  ['links', 'cluster', serial],
  ['members', 'cluster', parallel],
  ['network', 'cluster', serial],
  ['state', 'cluster', parallel],

  ['disks', 'storage', serial],
  ['files', 'storage', parallel],
  ['recover', 'storage', parallel],
  ['recovery_crashes', 'storage', parallel],

  ['differential_browser', 'operations', serial],
  ['incident', 'operations', parallel],
  ['isolation_browser', 'operations', serial], # this area installs Chromium
  ['metrics', 'operations', serial],
  ['dashboard', 'operations', parallel],
  ['rejections', 'operations', parallel],
  ['runbooks', 'operations', parallel],
  ['skills', 'operations', parallel],
  ['status', 'operations', parallel],
  ['team_guide', 'operations', parallel],
  ['upgrade', 'operations', parallel],
]
foreach entry : lab_tests
  test('lab ' + entry[0], python, args: files('test_' + entry[0] + '.py'), suite: 'area-' + entry[1],
    protocol: 'tap', env: lab_env, depends: [wire_exe, writer_exe, next_exe, events_exe, freeze_exe, shift_lib, slowsync_lib],
    timeout: 400, is_parallel: entry[2], priority: entry[2] ? 1 : 0)
endforeach
test('short drill', python, args: [files('drill.py'), '--cuts', '4', '--kills', '1',
  '--history', meson.current_build_dir() / 'history.jsonl'], suite: 'area-cluster',
  env: lab_env, depends: [wire_exe, lincheck_exe], is_parallel: false, timeout: 300)
test('one trial of the partition matrix', python, args: [files('../../bench/matrix.py'), '--shapes', 'follower',
  '--nodes', '3', '--trials', '1', '--out', meson.current_build_dir() / 'matrix'], suite: 'area-cluster',
  env: lab_env, depends: [wire_exe, lincheck_exe], is_parallel: false, timeout: 300)
test('random faults', python, args: files('random_faults.py'), suite: 'area-gateway', protocol: 'tap',
  env: lab_env, priority: 1, timeout: 400)
test('one kill with upstream servers', python, args: [files('kills.py'), '--servers', '--kills', '1', '--clients', '4'],
  suite: 'area-load', env: lab_env, is_parallel: false, timeout: 100)

# The tests of the checkers need no nodes or namespaces.
test('drill checker', python, args: files('test_load.py'), suite: ['unit', 'lab-unit'],
  protocol: 'tap', env: {'PYTHONDONTWRITEBYTECODE': '1'})
test('tagged call checker', python, args: files('test_tagged.py'), suite: ['unit', 'lab-unit'],
  protocol: 'tap', env: {'PYTHONDONTWRITEBYTECODE': '1'})
test('partition report', python, args: files('test_matrix_report.py'), suite: ['unit', 'lab-unit'],
  protocol: 'tap', env: {'PYTHONDONTWRITEBYTECODE': '1'})
