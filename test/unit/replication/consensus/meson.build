raft_cluster_src = files('../../../support/raft_cluster.c')
foreach name : ['change', 'commit_index', 'consensus', 'dispute', 'commit_checkpoint', 'old_log', 'snapshots', 'promise', 'validate', 'wire']
  exe = executable('test_' + name, 'test_' + name + '.c', raft_cluster_src, dependencies: [disk_dep, consensus_dep, cmocka_dep],
    include_directories: [src_inc, test_inc])
  is_long = name in ['promise', 'validate']
  long_unit_programs += is_long ? [exe] : []
  test(name, exe, suite: ['unit', 'consensus'] + (is_long ? long_unit_suites : []), protocol: 'tap',
    timeout: 120, env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
foreach name : ['aio_reaper', 'segment', 'storage', 'storage_chunks']
  test(name, executable('test_' + name, 'test_' + name + '.c', files('../../../support/disk_node.c'),
    dependencies: [consensus_dep, cmocka_dep], include_directories: [src_inc, test_inc]),
    suite: ['unit', 'consensus'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
# These take long too, but wait for real disks, so they cannot run on idle processor time.
foreach name : ['damage', 'log_writer']
  test(name, executable('test_' + name, 'test_' + name + '.c', files('../../../support/disk_node.c', '../../../support/disk_image.c'),
    dependencies: [consensus_dep, cmocka_dep], include_directories: [src_inc, test_inc]),
    suite: ['unit', 'consensus', 'area-storage', 'ci-sanitized'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'], timeout: 180)
endforeach
test('offline', executable('test_offline', 'test_offline.c', files('../../../support/disk_node.c'),
  dependencies: [consensus_dep, cmocka_dep], include_directories: [src_inc, test_inc]),
  suite: ['unit', 'consensus'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
test('heap', executable('test_heap', 'test_heap.c', dependencies: [consensus_dep, cmocka_dep],
  include_directories: [src_inc, test_inc], link_args: ['-Wl,--wrap=malloc', '-Wl,--wrap=free']),
  suite: ['unit', 'consensus'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
