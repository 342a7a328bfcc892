# Erlang terms and the external term format.
term_src = files('access.c', 'compare.c', 'decode.c', 'encode.c', 'integer.c', 'measure.c',
  'pretty.c', 'print.c', 'term.c', 'term_json.c')
term_deps = [base_dep]
term_lib = static_library('erlmcp_term', term_src, dependencies: term_deps, kwargs: module_args)
term_dep = declare_dependency(link_with: term_lib, dependencies: term_deps,
  include_directories: src_inc)
