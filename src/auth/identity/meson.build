# User identities and API keys, without I/O.
identity_src = files('allow_list.c', 'api_key.c', 'browser_session.c', 'signer.c', 'tables.c',
  'user.c')
identity_deps = [base_dep, table_dep, vault_dep, crypto_dep]
identity_lib = static_library('erlmcp_identity', identity_src, dependencies: identity_deps,
  kwargs: module_args)
identity_dep = declare_dependency(link_with: identity_lib, dependencies: identity_deps,
  include_directories: src_inc)
