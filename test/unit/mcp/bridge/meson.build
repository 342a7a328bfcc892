foreach name : ['bridge', 'bridge_failures']
  test(name, executable('test_' + name, 'test_' + name + '.c', dependencies: [bridge_dep, cmocka_dep],
    include_directories: [src_inc, test_inc]), suite: ['unit', 'bridge'], protocol: 'tap',
    env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
