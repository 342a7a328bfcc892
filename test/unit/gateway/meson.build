foreach name : ['access_rules', 'change_queue', 'config_drift', 'forwarded', 'journal', 'quota', 'session']
  exe = executable('test_' + name, 'test_' + name + '.c',
    dependencies: [gateway_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'gateway'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
