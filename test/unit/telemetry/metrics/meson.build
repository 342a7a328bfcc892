foreach name : ['call_stats', 'metrics', 'metrics_render', 'metrics_table']
  test(name, executable('test_' + name, 'test_' + name + '.c', dependencies: [node_dep, cmocka_dep],
    include_directories: [src_inc, test_inc]), suite: ['unit', 'metrics'], protocol: 'tap',
    env: ['CMOCKA_MESSAGE_OUTPUT=TAP',
      'METRICS_REFERENCE=' + meson.project_source_root() / 'doc/reference/metrics.md'])
endforeach
