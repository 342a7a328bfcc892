foreach name : ['server', 'wire']
  exe = executable('test_' + name, 'test_' + name + '.c',
    dependencies: [control_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'control'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
