# The MCP client protocol used for upstream servers, without I/O.
mcp_client_src = files('client.c', 'http.c', 'http_actions.c', 'http_errors.c', 'http_message.c',
  'session_check.c', 'lists.c', 'resubscription.c')
mcp_client_deps = [base_dep, audit_dep, mcp_dep]
mcp_client_lib = static_library('erlmcp_mcp_client', mcp_client_src, dependencies: mcp_client_deps,
  kwargs: module_args)
mcp_client_dep = declare_dependency(link_with: mcp_client_lib, dependencies: mcp_client_deps,
  include_directories: src_inc)
