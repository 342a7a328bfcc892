test('signer', executable('test_signer', 'test_signer.c', dependencies: [identity_dep, cmocka_dep],
  include_directories: [src_inc, test_inc]), suite: ['unit', 'identity'], protocol: 'tap',
  env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
