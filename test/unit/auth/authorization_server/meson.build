test('exchange', executable('test_exchange', 'test_exchange.c', dependencies: [authorization_server_dep, cmocka_dep],
  include_directories: [src_inc, test_inc]), suite: ['unit', 'auth'], protocol: 'tap',
  env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
