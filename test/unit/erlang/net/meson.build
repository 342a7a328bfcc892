foreach name : ['addresses', 'ipv6', 'net', 'unauthenticated']
  exe = executable('test_' + name, 'test_' + name + '.c',
    dependencies: [erlang_net_dep, http_io_dep, channel_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'erlang_net'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
