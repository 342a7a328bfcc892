# The Erlang distribution and EPMD protocols, without I/O.
dist_src = files('backoff.c', 'control.c', 'epmd.c', 'etf.c', 'handshake.c', 'link_in.c',
  'link_out.c', 'send_window.c',
  'services.c')
dist_deps = [base_dep, term_dep, crypto_dep]
dist_lib = static_library('erlmcp_dist', dist_src, dependencies: dist_deps, kwargs: module_args)
dist_dep = declare_dependency(link_with: dist_lib, dependencies: dist_deps,
  include_directories: src_inc)
