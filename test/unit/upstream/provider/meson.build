foreach name : ['context', 'exec_config', 'provider']
  exe = executable('test_' + name, 'test_' + name + '.c',
    dependencies: [provider_dep, eval_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'provider'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
