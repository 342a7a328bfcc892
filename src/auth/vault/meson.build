# Encryption of secrets with the keys of secrets_key_file, without I/O.
vault_src = files('keyring.c', 'personal_secret.c')
vault_deps = [base_dep, crypto_dep, jansson_dep]
vault_lib = static_library('erlmcp_vault', vault_src, dependencies: vault_deps, kwargs: module_args)
vault_dep = declare_dependency(link_with: vault_lib, dependencies: vault_deps,
  include_directories: src_inc)
