test('web', executable('test_web', 'test_web.c', dependencies: [web_dep, cmocka_dep],
  include_directories: [src_inc, test_inc]), suite: ['unit', 'web'], protocol: 'tap',
  env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
