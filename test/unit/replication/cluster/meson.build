sim_lib = static_library('erlmcp_cluster_sim', 'node_fixture.c', 'sim_cluster.c', 'sim_raft.c', 'sim_helpers.c',
  dependencies: [cluster_dep, cmocka_dep], include_directories: [src_inc, test_inc])

# How many of a program's random scenarios `make test` runs. CI runs all of them.
short_runs = {'change': 2, 'random': 10}
foreach name : ['admission', 'change', 'clocks', 'conflict', 'refused', 'crash_detector', 'disks', 'disturbances', 'epochs', 'expected', 'bootstrap', 'nonmembers', 'identity', 'change_validate', 'lease', 'lifecycle', 'lost_entries',
  'partitions', 'path_rtt', 'plan', 'quorum', 'random', 'rounds', 'slow_disk', 'standby', 'status', 'stalled_disk', 'wire']
  exe = executable('test_' + name, 'test_' + name + '.c', dependencies: [cluster_dep, cmocka_dep],
    link_with: sim_lib, include_directories: [src_inc, test_inc])
  env = ['CMOCKA_MESSAGE_OUTPUT=TAP']
  if name in short_runs
    test(name + ' in full', exe, suite: long_suites, protocol: 'tap', env: env, timeout: 300)
    env += 'SIM_RUNS=@0@'.format(short_runs[name])
  endif
  test(name, exe, suite: ['unit', 'cluster'], protocol: 'tap', env: env, timeout: 60)
endforeach
