foreach name : ['frontend', 'queue_watch']
  exe = executable('test_' + name, 'test_' + name + '.c',
    files('../../replication/replica/core_fixture.c', '../../replication/store/steps.c'),
    dependencies: [frontend_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'frontend'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
