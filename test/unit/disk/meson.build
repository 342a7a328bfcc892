foreach name : ['durable', 'write_behind']
  test(name, executable('test_' + name, 'test_' + name + '.c', dependencies: [durable_dep, cmocka_dep],
    include_directories: [src_inc, test_inc]), suite: ['unit', 'disk'], protocol: 'tap',
    env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
