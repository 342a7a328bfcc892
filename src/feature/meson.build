# The feature registry, and a directory per feature. list.h names them all.
feature_src = files(
  'access/can_i.c',
  'access/feature.c',
  'audit/calls.c',
  'audit/feature.c',
  'audit/query.c',
  'audit/search.c',
  'audit/search_queue.c',
  'audit/usage_command.c',
  'feature.c',
  'fetch/guard.c',
  'grants/grants.c',
  'keys/commands.c',
  'keys/feature.c',
  'keys/functions.c',
  'keys/offboarding.c',
  'limits/feature.c',
  'logins/logins.c',
  'mcp/feature.c',
  'mcp/operator_tools.c',
  'oauth/feature.c',
  'problems.c',
  'secrets/feature.c',
  'secrets/key_file.c',
  'secrets/personal.c',
  'telemetry/feature.c',
)
feature_deps = [base_dep, oauth_client_dep, vault_dep, control_dep, metrics_dep, config_dep, identity_dep, frontend_dep, gateway_dep, api_dep,
  cli_dep]
feature_lib = static_library('erlmcp_feature', feature_src, dependencies: feature_deps,
  kwargs: module_args)
feature_dep = declare_dependency(link_with: feature_lib, dependencies: feature_deps,
  include_directories: src_inc)
