# Connects a stdio MCP client to a cluster over HTTP.
bridge_src = files('bridge.c', 'failover.c')
bridge_deps = [base_dep, mcp_dep, mcp_client_dep]
bridge_lib = static_library('erlmcp_bridge', bridge_src, dependencies: bridge_deps,
  kwargs: module_args)
bridge_dep = declare_dependency(link_with: bridge_lib, dependencies: bridge_deps,
  include_directories: src_inc)
