foreach name : ['core_links', 'apply_history', 'forward', 'housekeeping', 'log_clock', 'peer_channel', 'report', 'requests', 'leader_pending']
  test(name, executable('test_' + name, 'test_' + name + '.c', dependencies: [replica_dep, cmocka_dep],
    include_directories: [src_inc, test_inc]), suite: ['unit', 'replica'], protocol: 'tap',
    env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach

test('consistency', executable('test_consistency', 'test_consistency.c', files('../store/steps.c'), dependencies: [replica_dep, cmocka_dep],
  include_directories: [src_inc, test_inc]), suite: ['unit', 'replica'], protocol: 'tap',
  env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])

foreach name : ['core_consistency', 'core_disk', 'ipc', 'state', 'divergence']
  test(name, executable('test_' + name, 'test_' + name + '.c', 'core_fixture.c', files('../store/steps.c'),
    dependencies: [replica_dep, cmocka_dep], include_directories: [src_inc, test_inc]), suite: ['unit', 'replica'],
    protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach

test('core_reads', executable('test_core_reads', 'test_core_reads.c', dependencies: [disk_dep, replica_dep, cmocka_dep],
  include_directories: [src_inc, test_inc]), suite: ['unit', 'replica'], protocol: 'tap',
  env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
