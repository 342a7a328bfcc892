# The OAuth resource server: access tokens, signing keys, metadata and challenges, without I/O.
oauth_src = files('jose.c', 'key_refresh.c', 'resource.c', 'settings.c', 'token.c', 'token_cache.c')
oauth_deps = [base_dep, identity_dep, mcp_dep, jansson_dep, crypto_dep, cjose_dep]
oauth_lib = static_library('erlmcp_oauth', oauth_src, dependencies: oauth_deps, kwargs: module_args)
oauth_dep = declare_dependency(link_with: oauth_lib, dependencies: oauth_deps,
  include_directories: src_inc)
