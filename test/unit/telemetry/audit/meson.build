test('call_record', executable('test_call_record', 'test_call_record.c',
  dependencies: [audit_dep, cmocka_dep], include_directories: [src_inc, test_inc]),
  suite: ['unit', 'audit'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
