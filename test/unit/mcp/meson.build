foreach name : ['ambiguity', 'catalog', 'sse_parser', 'resume_token', 'protocol', 'jsonrpc', 'schema', 'server_url', 'skill', 'uri_template']
  test('mcp ' + name, executable('test_' + name, 'test_' + name + '.c', dependencies: [mcp_dep, cmocka_dep],
    include_directories: [src_inc, test_inc]), suite: ['unit', 'mcp'], protocol: 'tap',
    env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
