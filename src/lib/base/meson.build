# Status codes, buffers, containers, addresses, URLs and JSON helpers.
base_src = files('address.c', 'address_range.c', 'arena.c', 'budget.c', 'buf.c', 'calendar.c', 'json.c',
  'json_scan.c', 'json_text.c', 'patterns.c', 'printable.c', 'refusal.c', 'spelling.c', 'status.c',
  'text.c', 'url.c')
base_src += files('base64.c', 'error.c', 'error_list.c', 'env_parser.c', 'input_source.c', 'quarantine.c',
  'reference.c')
base_deps = [jansson_dep]
base_lib = static_library('erlmcp_base', base_src, dependencies: [base_deps, crypto_dep, curl_dep],
  kwargs: module_args)
base_dep = declare_dependency(link_with: base_lib, dependencies: base_deps,
  include_directories: src_inc)
