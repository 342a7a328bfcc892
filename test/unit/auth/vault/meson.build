test('vault', executable('test_vault', 'test_vault.c', dependencies: [vault_dep, cmocka_dep],
  include_directories: [src_inc, test_inc]), suite: ['unit', 'vault'], protocol: 'tap',
  env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
