test('oauth_client', executable('test_oauth_client', 'test_oauth_client.c', dependencies: [oauth_client_dep, cmocka_dep],
  include_directories: [src_inc, test_inc]), suite: ['unit', 'auth'], protocol: 'tap',
  env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
