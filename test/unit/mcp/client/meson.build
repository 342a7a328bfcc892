foreach name : ['client', 'http']
  exe = executable('test_' + name, 'test_' + name + '.c',
    dependencies: [mcp_client_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'mcp_client'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
