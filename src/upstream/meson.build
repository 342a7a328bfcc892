# Upstream MCP servers: configuration, instances and transports.
upstream_src = files('catalog.c', 'check.c', 'login_check.c', 'forward_headers.c', 'provider.c', 'reload.c',
  'stats.c', 'upstream.c',
  'withdrawal.c', 'auth/credentials.c', 'auth/secrets.c', 'catalog/catalog.c',
  'catalog/conflicts.c', 'catalog/entries.c', 'catalog/links.c', 'catalog/overrides.c',
  'config/config.c', 'config/entry.c', 'config/file.c', 'config/forward_headers.c', 'config/http.c',
  'config/secret_mask.c', 'config/secret_text.c',
  'config/keys.c', 'config/layout.c', 'config/mask.c', 'config/sandbox.c', 'config/stdio.c',
  'config/unversioned.c',
  'config/user_values.c', 'config/variables.c', 'core/backoff.c', 'core/options.c',
  'diagnostics/call_window.c', 'diagnostics/crash_summary.c',
  'diagnostics/failure_sources.c', 'diagnostics/health.c',
  'diagnostics/output.c', 'diagnostics/output_log.c', 'instance/assignment.c', 'instance/calls.c', 'instance/companion.c',
  'instance/credential.c', 'instance/instance.c', 'instance/isolation.c', 'instance/lists.c',
  'instance/memory.c', 'instance/remote_session.c',
  'instance/state.c', 'instance/subscriptions.c', 'process/confinement.c', 'process/pool.c',
  'process/eviction.c', 'process/quotas.c',
  'package/command.c', 'package/contents.c', 'package/package.c', 'package/recipe.c',
  'package/store.c', 'catalog/tool_set_status.c', 'config/tool_sets.c',
  'document.c', 'trial.c', 'config/literals.c', 'login.c', 'instance/login.c', 'instance/token.c',
  'auth/client_certificate.c', 'process/cgroup_tree.c', 'process/container.c',
  'config/registries.c', 'diagnostics/advice.c',
  'config/grants.c', 'process/disk_quota.c', 'transport/http.c', 'transport/stdio.c')
upstream_deps = [base_dep, identity_dep, oauth_client_dep, os_dep, http_io_dep, metrics_dep, mcp_dep, mcp_client_dep, provider_dep,
  sandbox_dep, upstream_oauth_dep, vault_dep, crypto_dep]
upstream_lib = static_library('erlmcp_upstream', upstream_src, dependencies: upstream_deps,
  kwargs: module_args)
upstream_dep = declare_dependency(link_with: upstream_lib, dependencies: upstream_deps,
  include_directories: src_inc)
