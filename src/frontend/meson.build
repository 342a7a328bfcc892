# The thread that serves HTTP clients.
frontend_src = files('frontend.c', 'frontend_asks.c', 'live_page.c', 'mcp.c', 'mcp_append.c', 'mcp_changes.c', 'mcp_erlang.c', 'mcp_exchange.c', 'mcp_exchange_ask.c', 'mcp_exchange_place.c', 'mcp_exchange_read.c', 'mcp_exchange_say.c', 'mcp_exchange_write.c', 'mcp_guard.c', 'mcp_modern.c', 'mcp_offers.c', 'mcp_old.c', 'mcp_operator.c', 'mcp_outlet.c', 'mcp_placement.c', 'mcp_placement_watch.c', 'mcp_post.c', 'mcp_records.c', 'mcp_response.c',
  'mcp_session.c', 'mcp_speculation.c', 'mcp_stream.c', 'mcp_tasks.c', 'mcp_write.c', 'probes.c', 'routing.c')
frontend_lib = static_library('erlmcp_frontend', frontend_src, include_directories: src_inc,
  dependencies: [base_dep, http_dep, io_dep, mcp_dep, metrics_dep, replica_dep, upstream_dep, web_dep, crypto_dep])
frontend_dep = declare_dependency(link_with: frontend_lib, include_directories: src_inc,
  dependencies: [base_dep, http_dep, io_dep, mcp_dep, metrics_dep, replica_dep, upstream_dep, web_dep, crypto_dep])
