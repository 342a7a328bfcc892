foreach name : ['log_filter']
  exe = executable('test_' + name, 'test_' + name + '.c',
    files('../../../../src/cmd/erlmcp/' + name + '.c'),
    dependencies: [config_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'erlmcp'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
