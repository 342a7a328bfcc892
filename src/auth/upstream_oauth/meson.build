# Upstream OAuth: the gateway as an OAuth client of upstreams, without I/O.
upstream_oauth_src = files('authorization.c', 'challenge.c', 'discovery.c', 'grant.c',
  'grant_refresh.c', 'grant_settings.c', 'registration.c', 'revocation.c')
upstream_oauth_deps = [base_dep, oauth_client_dep, table_dep, vault_dep, web_dep, jansson_dep, crypto_dep, curl_dep]
upstream_oauth_lib = static_library('erlmcp_upstream_oauth', upstream_oauth_src,
  dependencies: upstream_oauth_deps, kwargs: module_args)
upstream_oauth_dep = declare_dependency(link_with: upstream_oauth_lib, dependencies: upstream_oauth_deps,
  include_directories: src_inc)
