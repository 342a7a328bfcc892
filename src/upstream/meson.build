# What answers MCP requests.
upstream_src = files('credentials.c', 'erlang.c', 'erlang_said.c', 'http_pool.c', 'json_file.c', 'mcp_client.c', 'mcp_client_lists.c', 'mcp_client_modern.c', 'mcp_http.c', 'mcp_http_answer.c', 'output.c', 'program_run.c', 'programs.c', 'server_calls.c', 'server_instance.c', 'server_isolation.c', 'server_offers.c', 'servers.c', 'servers_figures.c', 'servers_keys.c', 'servers_read.c', 'servers_read_url.c', 'servers_reload.c', 'skills.c', 'transport_http.c', 'transport_process.c')
upstream_deps = [base_dep, json_dep, mcp_dep, term_dep, io_dep, http_client_dep, metrics_dep, crypto_dep]
upstream_lib = static_library('erlmcp_upstream', upstream_src, include_directories: src_inc, dependencies: upstream_deps)
upstream_dep = declare_dependency(link_with: upstream_lib, include_directories: src_inc, dependencies: upstream_deps)
