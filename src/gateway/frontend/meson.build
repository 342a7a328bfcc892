# The HTTP thread: routing, health probes and the replica client.
frontend_src = files('browser.c', 'drain.c', 'frontend.c', 'peer_message.c', 'peers.c', 'probes.c', 'queue_watch.c',
  'replica_client.c', 'requests.c', 'router.c', 'tables.c')
frontend_deps = [base_dep, web_dep, os_dep, http_io_dep, replica_dep, table_dep, metrics_dep]
frontend_lib = static_library('erlmcp_frontend', frontend_src, dependencies: frontend_deps,
  kwargs: module_args)
frontend_dep = declare_dependency(link_with: frontend_lib, dependencies: frontend_deps,
  include_directories: src_inc)
