# The OpenID Connect relying party: requests to the provider and the users they yield, without I/O.
oidc_src = files('exchange.c', 'pending.c', 'settings.c', 'user.c')
oidc_deps = [oauth_dep, vault_dep, web_dep]
oidc_lib = static_library('erlmcp_oidc', oidc_src, dependencies: oidc_deps, kwargs: module_args)
oidc_dep = declare_dependency(link_with: oidc_lib, dependencies: oidc_deps,
  include_directories: src_inc)
