# The OAuth client that sign-in, connected accounts and client credentials share, without I/O.
oauth_client_src = files('code_flow.c', 'metadata.c', 'options.c', 'token_request.c')
oauth_client_deps = [base_dep, mcp_dep, vault_dep, web_dep, jansson_dep, crypto_dep, curl_dep]
oauth_client_lib = static_library('erlmcp_oauth_client', oauth_client_src,
  dependencies: oauth_client_deps, kwargs: module_args)
oauth_client_dep = declare_dependency(link_with: oauth_client_lib, dependencies: oauth_client_deps,
  include_directories: src_inc)
