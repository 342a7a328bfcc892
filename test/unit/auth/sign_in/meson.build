test('oidc', executable('test_oidc', 'test_oidc.c', dependencies: [sign_in_dep, cmocka_dep],
  include_directories: [src_inc, test_inc]), suite: ['unit', 'auth'], protocol: 'tap',
  env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
