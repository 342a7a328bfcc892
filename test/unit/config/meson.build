foreach name : ['config', 'log', 'vmargs']
  test(name, executable('test_' + name, 'test_' + name + '.c', dependencies: [node_dep, cmocka_dep],
    include_directories: [src_inc, test_inc]), suite: ['unit', 'config'], protocol: 'tap',
    env: ['CMOCKA_MESSAGE_OUTPUT=TAP',
      'CONFIG_REFERENCE=' + meson.project_source_root() / 'doc/reference/configuration.md'])
endforeach
