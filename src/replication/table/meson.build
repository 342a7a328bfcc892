# Replicated tables, without I/O.
table_src = files('compat.c', 'discard.c', 'layout.c', 'list.c', 'mirror.c',
  'request.c', 'table.c')
table_deps = [base_dep, store_dep, replica_dep]
table_lib = static_library('erlmcp_table', table_src, dependencies: table_deps, kwargs: module_args)
table_dep = declare_dependency(link_with: table_lib, dependencies: table_deps,
  include_directories: src_inc)
