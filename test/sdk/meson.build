schemas_exe = executable('schemas', 'schemas.c', dependencies: mcp_dep, include_directories: src_inc)
test('schemas as ajv sees them', files('schemas.sh'), args: schemas_exe, suite: ['unit', 'mcp'], protocol: 'tap')
