foreach name : ['wire']
  exe = executable('test_' + name, 'test_' + name + '.c',
    dependencies: [channel_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'channel'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
