# JSON-RPC, MCP messages, JSON Schema and the catalog.
mcp_src = files('ambiguity.c', 'apps.c', 'capabilities.c', 'case_fold.c',
  'catalog.c', 'catalog_view.c', 'definition.c', 'effect.c', 'events.c',
  'footprint.c', 'headers.c', 'jsonrpc.c', 'list_hash.c', 'upstream_lists.c',
  'note.c', 'outline.c', 'params.c', 'payload.c', 'protocol.c',
  'path_traversal.c', 'resume_token.c', 'schema.c', 'schema_analysis.c', 'schema_lint.c',
  'schema_portable.c', 'schema_rules.c', 'server_url.c', 'skill.c', 'skim.c',
  'selection.c', 'sse.c', 'sse_parser.c', 'uri_template.c')
mcp_deps = [base_dep, pcre2_dep, m_dep, crypto_dep, xxhash_dep, unistring_dep]
mcp_lib = static_library('erlmcp_mcp', mcp_src, dependencies: mcp_deps, kwargs: module_args)
mcp_dep = declare_dependency(link_with: mcp_lib, dependencies: mcp_deps,
  include_directories: src_inc)
