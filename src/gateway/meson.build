# The MCP endpoint: sessions, calls, placement and failover.
gateway_src = files('admin_tools.c', 'auth.c', 'auth_state.c', 'credential_table.c',
  'call/append.c', 'call/backlog.c', 'call/call.c', 'call/deadline.c',
  'call/forward.c', 'call/input.c', 'call/journal_index.c', 'call/journal_read.c',
  'call/journal_write.c', 'call/notify.c', 'call/relay.c', 'call/result_cache.c', 'call/route.c',
  'call/speculation.c', 'call/tasks.c', 'catalog_sync.c', 'digest_key.c', 'endpoint.c', 'erlang_registry.c',
  'gateway.c', 'instance_record.c',
  'overrides.c', 'placement.c', 'placement_policy.c', 'placement_watch.c', 'resolve.c',
  'quota.c', 'transport/limit.c',
  'oauth.c', 'retained.c', 'session.c', 'session_write.c', 'subscriptions.c', 'transport/get.c',
  'transport/legacy_sse.c', 'transport/methods.c', 'transport/modern.c', 'transport/post.c',
  'transport/request.c', 'transport/response.c', 'transport/session_based.c', 'transport/sink.c')
gateway_src += files('audit.c', 'audit/log.c', 'audit/write_ahead.c', 'call/record.c')
gateway_src += files('access.c', 'access_query.c', 'call/authorize.c')
gateway_src += files('call/eviction.c', 'change_queue.c')
gateway_src += files('config_drift.c', 'upstream_config.c')
gateway_deps = [base_dep, os_dep, store_dep, replica_dep, mcp_dep, oauth_dep, provider_dep, upstream_dep,
  frontend_dep, crypto_dep]
gateway_src += files('telemetry.c')
gateway_deps += [metrics_dep, trace_dep]
gateway_lib = static_library('erlmcp_gateway', gateway_src, dependencies: gateway_deps,
  kwargs: module_args)
gateway_dep = declare_dependency(link_with: gateway_lib, dependencies: gateway_deps,
  include_directories: src_inc)
