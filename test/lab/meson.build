# Programs that the Python tests run.
wire_exe = executable('wire', 'programs/wire.c', include_directories: src_inc)
writer_exe = executable('writer', 'programs/writer.c', files('../support/disk_node.c'), dependencies: consensus_dep,
  include_directories: [src_inc, test_inc])

# A simulated next release with a newer state version. next_release.c overrides the library's symbols.
next_exe = executable('erlmcp-next', erlmcp_src, 'programs/next_release.c', dependencies: erlmcp_deps, include_directories: src_inc)
# A node with an additional HTTP route, linked the same way.
events_exe = executable('erlmcp-events', erlmcp_src, 'programs/events.c', dependencies: erlmcp_deps, include_directories: src_inc)
# A node that serves the client channel. channel.c wraps these calls to follow the node's life cycle.
channel_exe = executable('erlmcp-channel', erlmcp_src, 'programs/channel.c', dependencies: [erlmcp_deps, channel_dep],
  link_args: '-Wl,--wrap=node_init_api,--wrap=node_metrics_on_iteration,--wrap=loop_close,--wrap=control_server_free')
# A node that crashes or hangs on request.
defects_exe = executable('erlmcp-defects', erlmcp_src, 'programs/defects.c', dependencies: erlmcp_deps,
  link_args: '-Wl,--wrap=hang_watch_progress,--wrap=json_stringn_nocheck,--wrap=catalog_resolve')
freeze_exe = executable('freeze', 'programs/freeze.c')
# The last of -shared and the sanitizer build's -no-pie wins.
# Clang links the sanitizers' runtime only into programs, so these libraries do without it.
preloaded = {'link_args': ['-shared'] + cc.get_supported_arguments('-Qunused-arguments'),
  'override_options': ['b_sanitize=none']}
# Shifts the wall clock of one process.
shift_lib = shared_library('wallclock', 'programs/wallclock.c', kwargs: preloaded)
# Slows down the fsync() calls of one process.
slowsync_lib = shared_library('slowsync', 'programs/slowsync.c', kwargs: preloaded)

alias_target('lab-programs', wire_exe, writer_exe, next_exe, events_exe, channel_exe, freeze_exe, defects_exe,
  shift_lib, slowsync_lib)
