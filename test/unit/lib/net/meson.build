foreach name : ['conn_limiter', 'handshake_pacer', 'log_throttle', 'resolver', 'socket', 'tls_psk',
  'tls_stream']
  exe = executable('test_' + name, 'test_' + name + '.c',
    dependencies: [net_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'net'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
