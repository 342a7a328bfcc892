foreach name : ['client', 'fetch', 'proxy', 'proxy_env', 'server', 'streams']
  exe = executable('test_' + name, 'test_' + name + '.c',
    dependencies: [http_io_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'http_io'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach

test('trust', executable('test_trust', 'test_trust.c', dependencies: [http_io_dep, cmocka_dep],
  include_directories: [src_inc, test_inc], link_args: '-Wl,--wrap=uv_now,--wrap=curl_version_info'),
  suite: ['unit', 'http_io'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
