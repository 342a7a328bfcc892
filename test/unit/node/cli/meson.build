foreach name : ['arguments', 'status', 'text_table']
  exe = executable('test_' + name, 'test_' + name + '.c',
    dependencies: [cli_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'cli'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
