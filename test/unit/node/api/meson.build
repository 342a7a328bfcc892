test('api', executable('test_api', 'test_api.c', dependencies: [node_dep, cmocka_dep],
  include_directories: [src_inc, test_inc]), suite: ['unit', 'api'], protocol: 'tap',
  env: ['CMOCKA_MESSAGE_OUTPUT=TAP', 'API_REFERENCE=' + meson.project_source_root() / 'doc/reference/api.md'])
