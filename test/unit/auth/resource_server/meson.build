test('oauth', executable('test_oauth', 'test_oauth.c', dependencies: [resource_server_dep, cmocka_dep],
  include_directories: [src_inc, test_inc]), suite: ['unit', 'auth'], protocol: 'tap',
  env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
