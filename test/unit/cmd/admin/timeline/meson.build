foreach name : ['incident']
  exe = executable('test_' + name, 'test_' + name + '.c',
    dependencies: [admin_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'admin'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
