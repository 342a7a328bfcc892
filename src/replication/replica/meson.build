# Combines cluster, consensus and store into one replica, without I/O.
replica_src = files('apply_history.c', 'changes.c', 'consistency.c', 'consistency_wire.c', 'core.c',
  'core_actions.c', 'core_consistency.c', 'core_disk.c', 'core_divergence.c', 'core_housekeeping.c',
  'core_links.c', 'core_membership.c', 'core_peers.c', 'core_query.c', 'core_reports.c', 'core_requests.c',
  'core_resync.c', 'core_serve.c', 'core_sync.c', 'forward.c',
  'housekeeping.c', 'ipc.c', 'leader_pending.c', 'log_clock.c', 'parts.c', 'peer_channel.c', 'peer_routes.c',
  'report.c', 'requests.c', 'scrub.c', 'state.c')
replica_deps = [base_dep, store_dep, cluster_dep, consensus_dep, xxhash_dep]
replica_lib = static_library('erlmcp_replica', replica_src, dependencies: replica_deps,
  kwargs: module_args)
replica_dep = declare_dependency(link_with: replica_lib, dependencies: replica_deps,
  include_directories: src_inc)
