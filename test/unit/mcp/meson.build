foreach name : ['ambiguity', 'catalog', 'sse_parser', 'resume_token', 'protocol', 'jsonrpc', 'note', 'schema', 'server_url', 'skill', 'skim', 'uri_template']
  test('mcp ' + name, executable('test_' + name, 'test_' + name + '.c', dependencies: [mcp_dep, cmocka_dep],
    include_directories: [src_inc, test_inc]), suite: ['unit', 'mcp'], protocol: 'tap',
    env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach

test('mcp payload', executable('test_payload', 'test_payload.c', dependencies: [mcp_dep, cmocka_dep],
  include_directories: [src_inc, test_inc], link_args: ['-Wl,--wrap=malloc', '-Wl,--wrap=realloc']),
  suite: ['unit', 'mcp'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])

schemas_exe = executable('schemas', 'schemas.c', dependencies: mcp_dep, include_directories: src_inc)
test('schemas as ajv sees them', files('schemas.sh'), args: schemas_exe, suite: ['unit', 'mcp'], protocol: 'tap')
