# Upstream MCP servers: configuration, instances and transports.
upstream_src = files('calls.c', 'catalog.c', 'config.c', 'config_http.c', 'config_keys.c',
  'config_status.c',
  'call_window.c', 'confinement.c', 'crash_summary.c', 'output.c', 'output_log.c',
  'credentials.c', 'forward_headers.c', 'http_pool.c', 'instance.c', 'isolation.c', 'links.c',
  'overrides.c', 'process_pool.c', 'reload.c', 'remote_session.c', 'secrets.c', 'stats.c',
  'transport_http.c', 'transport_stdio.c', 'upstream.c', 'user_values.c', 'variables.c')
upstream_deps = [base_dep, identity_dep, os_dep, http_io_dep, metrics_dep, mcp_dep, mcp_client_dep, provider_dep,
  sandbox_dep, crypto_dep]
upstream_lib = static_library('erlmcp_upstream', upstream_src, dependencies: upstream_deps,
  kwargs: module_args)
upstream_dep = declare_dependency(link_with: upstream_lib, dependencies: upstream_deps,
  include_directories: src_inc)
