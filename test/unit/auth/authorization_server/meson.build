foreach name : ['clients', 'exchange']
  exe = executable('test_' + name, 'test_' + name + '.c', dependencies: [authorization_server_dep, cmocka_dep],
    include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'auth'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
