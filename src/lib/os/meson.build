# The event loop, threads, timers, files, subprocesses and crash reports.
os_src = files('async_writer.c', 'atomic_file.c', 'descriptor_scan.c', 'epoll_overflow.c',
  'file_watch.c', 'host_limits.c', 'line_writer.c', 'lockfile.c', 'loop.c', 'loop_thread.c',
  'process_monitor.c', 'regular_file.c', 'reverse_lines.c', 'sd_notify.c',
  'stdio_stream.c', 'subprocess.c', 'subprocess_watchdog.c', 'thread.c', 'timer_queue.c',
  'worker_pool.c')
os_src += files('crash_report.c', 'hang_watch.c', 'modules.c', 'public_log.c', 'stack_trace.c')
os_src += files('path_io.c', 'service_paths.c', 'subprocess_spawn.c', 'text_file.c')
os_deps = [base_dep, uv_dep, threads_dep]
os_lib = static_library('erlmcp_os', os_src, dependencies: os_deps, kwargs: module_args)
os_dep = declare_dependency(link_with: os_lib, dependencies: os_deps, include_directories: src_inc)

# See hold_point.h. The argument is not project-wide, which would change every compiler command.
hold_point_src = get_option('hold_points') ? files('hold_point.c') : []
hold_point_args = get_option('hold_points') ? ['-DHOLD_POINTS'] : []
