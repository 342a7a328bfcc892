# Sign-in: requests to the OpenID Connect provider and the users they yield, without I/O.
sign_in_src = files('exchange.c', 'pending.c', 'settings.c', 'user.c')
sign_in_deps = [identity_dep, oauth_client_dep, resource_server_dep, vault_dep, web_dep]
sign_in_lib = static_library('erlmcp_sign_in', sign_in_src, dependencies: sign_in_deps, kwargs: module_args)
sign_in_dep = declare_dependency(link_with: sign_in_lib, dependencies: sign_in_deps,
  include_directories: src_inc)
