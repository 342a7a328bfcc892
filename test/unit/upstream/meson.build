foreach name : ['client_files', 'container', 'credentials', 'output', 'package_command', 'process_pool', 'remote_session',
  'sandbox_advice', 'upstream']
  exe = executable('test_' + name, 'test_' + name + '.c',
    dependencies: [upstream_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'upstream'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
