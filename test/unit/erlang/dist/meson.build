foreach name : ['control', 'backoff', 'epmd', 'etf', 'handshake', 'link_in', 'link_out', 'send_window', 'services']
  test(name, executable('test_' + name, 'test_' + name + '.c', dependencies: [dist_dep, cmocka_dep],
    include_directories: [src_inc, test_inc]), suite: ['unit', 'dist'], protocol: 'tap',
    env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
