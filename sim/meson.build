# The simulator runs whole clusters in virtual time, without sockets.
sim_src = files('checkers/call.c', 'checkers/check.c', 'checkers/client.c', 'checkers/expiry.c',
  'checkers/growth.c', 'checkers/history.c', 'checkers/lease.c', 'checkers/liveness.c', 'checkers/log.c',
  'checkers/member.c', 'checkers/objects.c', 'checkers/release.c', 'checkers/reply.c',
  'checkers/session.c', 'checkers/shutdown.c', 'checkers/snapshotter.c', 'checkers/stream.c',
  'checkers/vote.c', 'environment/endpoint.c', 'environment/fault.c', 'environment/framing.c',
  'environment/growth.c', 'environment/http.c', 'environment/loop.c', 'environment/member.c', 'environment/network.c', 'environment/process.c', 'environment/process_init.c',
  'environment/system.c', 'plan.c', 'run.c', 'workloads/client.c', 'workloads/connection_flood.c',
  'workloads/applier.c',
  'workloads/foreign_node.c', 'workloads/grant_user.c', 'workloads/key_holder.c',
  'workloads/login_client.c', 'workloads/mcp_client.c', 'workloads/object.c', 'workloads/op.c',
  'workloads/operator.c', 'workloads/reader.c', 'workloads/session_stream.c',
  'workloads/table_user.c', 'workloads/tool.c',
  'workloads/tool_call.c', 'workloads/tool_call_sessionless.c', 'world.c')
# Upstream servers, and the I/O below upstream/.
sim_src += files('checkers/upstream.c', 'environment/delivery.c', 'environment/http_client.c',
  'environment/subprocess.c', 'environment/upstreams.c', 'workloads/mcp_server.c',
  'workloads/policy_engine.c', 'workloads/subscriber.c')
# Retention of call journals, tasks in sessions, and a full store.
sim_src += files('checkers/retention.c', 'environment/budget.c', 'workloads/session_task.c')
# Responses to calls whose users lose their access.
sim_src += files('checkers/outcome.c', 'workloads/denied_user.c')
# Sessionless writes that their clients send again.
sim_src += files('checkers/reissue.c', 'workloads/reissuer.c')
# Conflicting logs after the loss of committed entries.
sim_src += files('checkers/conflict.c')
# Users' homes, their copies and their handovers.
sim_src += files('checkers/notes.c', 'environment/homes.c', 'environment/packs.c',
  'workloads/note_taker.c', 'workloads/retirement.c')
sim_inc = include_directories('..')
# In-memory storage for libraft, shared with the consensus unit tests.
disk_lib = static_library('erlmcp_sim_disk', 'environment/chunks.c', 'environment/disk.c', 'environment/disk_image.c', 'environment/disk_shadow.c',
  include_directories: [src_inc, sim_inc], dependencies: [consensus_dep, base_dep, raft_dep, xxhash_dep])
disk_dep = declare_dependency(link_with: disk_lib, include_directories: [src_inc, sim_inc],
  dependencies: [base_dep, raft_dep])
# environment/ defines the I/O functions that frontend/ and upstream/ need, so the real ones are not
# linked. Its library is linked whole, because a linker would otherwise choose by the order of use.
sim_deps = [disk_dep, upstream_oauth_dep, lin_dep, dist_dep, replica_dep, gateway_dep, raft_dep, xxhash_dep]
sim_world_lib = static_library('erlmcp_sim', sim_src, include_directories: [src_inc, sim_inc], dependencies: sim_deps)
sim_dep = declare_dependency(link_whole: sim_world_lib, include_directories: [src_inc, sim_inc], dependencies: sim_deps)
sim_exe = executable('sim', 'main.c', 'stats.c', dependencies: sim_dep)
