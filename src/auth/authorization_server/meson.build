# The authorization server for MCP clients, without I/O.
authorization_server_src = files(
  'authorize.c',
  'client.c',
  'exchange.c',
  'login.c',
  'redirect.c',
  'token.c',
  'token_form.c',
)
authorization_server_deps = [base_dep, web_dep, vault_dep, identity_dep, resource_server_dep, jansson_dep, crypto_dep]
authorization_server_lib = static_library('erlmcp_authorization_server', authorization_server_src,
  dependencies: authorization_server_deps, kwargs: module_args)
authorization_server_dep = declare_dependency(link_with: authorization_server_lib, dependencies: authorization_server_deps,
  include_directories: src_inc)
