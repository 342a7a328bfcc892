foreach name : ['response', 'balance', 'conn', 'head']
  test('http ' + name, executable('test_' + name, 'test_' + name + '.c', dependencies: [http_dep, cmocka_dep],
    include_directories: [src_inc, test_inc]), suite: ['unit', 'http'], protocol: 'tap',
    env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
