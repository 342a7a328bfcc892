# The authorization server for MCP clients, without I/O.
oauth_server_src = files(
  'authorize.c',
  'client.c',
  'exchange.c',
  'login.c',
  'redirect.c',
  'token.c',
  'token_form.c',
)
oauth_server_deps = [base_dep, web_dep, vault_dep, identity_dep, oauth_dep, jansson_dep, crypto_dep]
oauth_server_lib = static_library('erlmcp_oauth_server', oauth_server_src,
  dependencies: oauth_server_deps, kwargs: module_args)
oauth_server_dep = declare_dependency(link_with: oauth_server_lib, dependencies: oauth_server_deps,
  include_directories: src_inc)
