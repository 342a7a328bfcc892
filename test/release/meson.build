# Long runs for `make test-release`.
kills = files('../drills/kills.py')
rolling = files('../drills/rolling.py')
long_runs = {
  'soak on a lossy network': [files('../drills/soak.py'), '--minutes', '10'],
  'drill with 100 partitions and 100 kills': [files('../drills/drill.py'), '--cuts', '100', '--kills', '100',
    '--history', meson.current_build_dir() / 'history.jsonl'],
  'drill while 1 MB results are forwarded': [files('../drills/drill.py'), '--cuts', '20', '--kills', '5',
    '--large-results', '3', '--history', meson.current_build_dir() / 'large-history.jsonl'],
  'drill with TLS': [files('../drills/drill.py'), '--tls', '--cuts', '20', '--kills', '10',
    '--large-results', '1', '--history', meson.current_build_dir() / 'tls-history.jsonl'],
  'partition matrix': [files('../../bench/matrix.py'), '--systems', 'erlmcp,zones,zones_tuned',
    '--out', meson.current_build_dir() / 'matrix'],
  '5,000 clients reconnect over TLS': [pytest, '-s', files('../gateway/test_tls.py')],
  'each fault behind each load balancer': [pytest, '-s', files('../load/test_balancer_faults.py')],
  '100 kills behind HAProxy': [kills, '--kills', '100', '--balancer', 'haproxy'],
  '100 kills behind nginx': [kills, '--kills', '100', '--balancer', 'nginx'],
  # Each client starts a few Node.js processes every five calls, so more clients only saturate two cores.
  '100 kills with upstream servers': [kills, '--kills', '100', '--clients', '8', '--servers'],
  '100 kills with an audit log': [kills, '--kills', '100', '--clients', '8', '--audit'],
  'tagged calls under random faults': [files('../drills/random_faults.py'), '--seed', '2', '--seeds', '3', '--rounds', '22'],
  'tagged calls under random faults on five nodes': [files('../drills/random_faults.py'), '--nodes', '5', '--rounds', '44'],
  '10 rolling restarts behind HAProxy': [rolling],
  '10 rolling restarts with sessionless clients': [rolling, '--state', 'cluster'],
  'each node isolated for 5 s, 3 times': [rolling, '--restarts', '3', '--isolate', '5'],
  '3 rolling restarts behind nginx': [rolling, '--restarts', '3', '--balancer', 'nginx'],
  'upgrade from the previous release': [pytest, '-s', files('upgrade_on_hosts.py')],
  'upgrade, new hosts and a restore with Ansible': [pytest, '-s', files('../deploy/test_ansible_lifecycle.py')],
  'two operators with Ansible': [pytest, '-s', files('../deploy/test_ansible_operators.py')],
  'upgrade of the Debian package': [pytest, files('../deploy/test_package.py')],
  'conformance as an OAuth client': [pytest, files('connect_conformance.py')],
  'conformance of the authorization server': [pytest, '-s', files('../auth/test_authorization.py'), '-k', 'conformance'],
  'grants during kills and a key rotation': [pytest, '-s', files('../auth/test_grants.py')],
  'kills at system calls': [pytest, '-s', files('../storage/test_files.py')],
  'power failures and write errors': [pytest, '-s', files('../storage/test_power.py')],
  'histories under 220 faults': [pytest, '-s', files('../cluster/test_histories.py')],
  '200 large sessions in 1 GiB': [pytest, '-s', files('../load/test_process_limits.py')],
  'failing upstream raises an alarm': [pytest, '-s', files('../gateway/test_upstream_logs.py')],
  'containers of stopped and restarted nodes': [pytest, '-s', files('../containers/test_container_upstreams.py')],
  'hostile load in 1 GiB': [pytest, '-s', files('../load/test_memory.py')],
  '32 parallel calls in one session': [pytest, '-s', files('../gateway/test_busy.py'), '-k', 'sustained_load'],
  'the commands for colleagues connect their clients': [pytest, files('../clients/test_connecting.py')],
  'three clients sign in at three providers, with kills': [pytest, files('../clients/test_onboarding.py')],
  'one user floods another': [files('../drills/fairness.py')],
  'soak with mixed payloads and kills': [files('../drills/soak_resources.py'), '--minutes', '20'],
  'all mutants': [files('../../tools/mutants.py'), 'run', '--jobs', '2',
    '--build', meson.current_build_dir() / 'mutants'],
}
foreach name, args : long_runs
  test(name, python, args: args, suite: 'release', env: lab_env + {'LAB_THOROUGH': '1'},
    is_parallel: false, timeout: 1800)
endforeach
test('fresh systems', python, args: [pytest, files('fresh_systems.py')], suite: 'release', env: lab_env,
  is_parallel: false, timeout: 3600)
test('Compose from source', python, args: [pytest, files('compose_from_source.py')], suite: 'release', env: lab_env,
  is_parallel: false, timeout: 3600)
test('arm64', python, args: [pytest, files('arm64.py')], suite: 'release', env: lab_env,
  is_parallel: false, timeout: 3600)
test('5000 seeds', sim_exe, args: ['--seeds', '5000', '--jobs', '2'], suite: ['release', 'seeds'],
  is_parallel: false, timeout: 1800)
