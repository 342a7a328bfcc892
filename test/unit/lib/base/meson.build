foreach name : ['address', 'budget', 'buf', 'env_parser', 'json_scan', 'json_text', 'peer_table',
    'quarantine', 'reference', 'text', 'url', 'validity']
  exe = executable('test_' + name, 'test_' + name + '.c',
    dependencies: [base_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'base'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
