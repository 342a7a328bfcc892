sim_lib = static_library('erlmcp_cluster_sim', 'node_fixture.c', 'sim_cluster.c', 'sim_raft.c', 'sim_helpers.c',
  dependencies: [cluster_dep, cmocka_dep], include_directories: [src_inc, test_inc])

foreach name : ['admission', 'change', 'clocks', 'conflict', 'refused', 'crash_detector', 'disks', 'disturbances', 'epochs', 'expected', 'bootstrap', 'nonmembers', 'identity', 'change_validate', 'lease', 'lifecycle', 'lost_entries',
  'growth', 'partitions', 'path_rtt', 'peers', 'plan', 'quorum', 'random', 'restored', 'rounds', 'slow_disk', 'standby', 'status', 'stalled_disk', 'wire']
  exe = executable('test_' + name, 'test_' + name + '.c', dependencies: [cluster_dep, cmocka_dep],
    link_with: sim_lib, include_directories: [src_inc, test_inc])
  is_long = name in ['change', 'clocks', 'random']
  long_unit_programs += is_long ? [exe] : []
  test(name, exe, suite: ['unit', 'cluster'] + (is_long ? long_unit_suites : []),
    protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'], timeout: 180)
endforeach
