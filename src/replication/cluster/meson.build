# Membership, failure detection, leases and fencing.
cluster_src = files('admission.c', 'alarm.c', 'bootstrap.c', 'change.c', 'change_quorum.c',
  'change_validate.c', 'clocks.c', 'cluster.c', 'conflict.c', 'crash_detector.c', 'detectors.c', 'disks.c',
  'duration.c', 'expected.c', 'growth.c', 'explain.c', 'heartbeats.c', 'identity.c', 'lease.c', 'lifecycle.c', 'links.c',
  'nonmembers.c', 'outbox.c', 'path_rtt.c', 'peers.c', 'plan.c', 'plan_name.c', 'quorum.c', 'refused.c',
  'restored.c', 'rounds.c', 'slow_disk.c', 'stalled_disk.c', 'standby.c', 'state_reason.c', 'status.c', 'view.c',
  'vote_delay.c', 'wire.c')
cluster_deps = [base_dep]
cluster_lib = static_library('erlmcp_cluster', cluster_src, dependencies: cluster_deps,
  kwargs: module_args)
cluster_dep = declare_dependency(link_with: cluster_lib, dependencies: cluster_deps,
  include_directories: src_inc)
