test('table', executable('test_table', 'test_table.c',
  files('../replica/core_fixture.c', '../store/steps.c'),
  dependencies: [frontend_dep, identity_dep, cmocka_dep], include_directories: [src_inc, test_inc]),
  suite: ['unit', 'table'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
