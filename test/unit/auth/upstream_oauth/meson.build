test('connect', executable('test_connect', 'test_connect.c', dependencies: [upstream_oauth_dep, cmocka_dep],
  include_directories: [src_inc, test_inc]), suite: ['unit', 'auth'], protocol: 'tap',
  env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
test('grants', executable('test_grants', 'test_grants.c', dependencies: [upstream_oauth_dep, cmocka_dep],
  include_directories: [src_inc, test_inc]), suite: ['unit', 'auth'], protocol: 'tap',
  env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
