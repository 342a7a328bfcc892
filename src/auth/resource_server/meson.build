# The OAuth resource server: access tokens, signing keys, metadata and challenges, without I/O.
resource_server_src = files('jose.c', 'key_refresh.c', 'resource.c', 'settings.c', 'token.c', 'token_cache.c')
resource_server_deps = [oauth_client_dep, base_dep, identity_dep, mcp_dep, jansson_dep, crypto_dep, cjose_dep]
resource_server_lib = static_library('erlmcp_resource_server', resource_server_src, dependencies: resource_server_deps, kwargs: module_args)
resource_server_dep = declare_dependency(link_with: resource_server_lib, dependencies: resource_server_deps,
  include_directories: src_inc)
