foreach name : ['compare', 'etf', 'integer', 'print', 'term', 'term_json']
  test(name, executable('test_' + name, 'test_' + name + '.c', dependencies: [term_dep, cmocka_dep],
    include_directories: [src_inc, test_inc]), suite: ['unit', 'term', 'term_json'], protocol: 'tap',
    env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
