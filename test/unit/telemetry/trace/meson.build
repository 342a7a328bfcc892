test('trace', executable('test_trace', 'test_trace.c', dependencies: [trace_dep, uv_dep, cmocka_dep],
  include_directories: [src_inc, test_inc]), suite: ['unit', 'trace'], protocol: 'tap',
  env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
