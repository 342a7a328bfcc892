foreach name : ['async_writer', 'atomic_file', 'crash_report', 'file_watch', 'host_limits', 'lockfile',
  'loop_thread', 'path_io', 'process_monitor', 'reverse_lines', 'sd_notify', 'subprocess', 'worker_pool']
  exe = executable('test_' + name, 'test_' + name + '.c',
    dependencies: [os_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'os'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
