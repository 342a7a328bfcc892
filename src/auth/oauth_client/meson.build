# The gateway as an OAuth client of upstreams, without I/O.
oauth_client_src = files('authorization.c', 'challenge.c', 'discovery.c', 'grant.c',
  'grant_refresh.c', 'registration.c')
oauth_client_deps = [base_dep, table_dep, vault_dep, web_dep, jansson_dep, crypto_dep, curl_dep]
oauth_client_lib = static_library('erlmcp_oauth_client', oauth_client_src,
  dependencies: oauth_client_deps, kwargs: module_args)
oauth_client_dep = declare_dependency(link_with: oauth_client_lib, dependencies: oauth_client_deps,
  include_directories: src_inc)
