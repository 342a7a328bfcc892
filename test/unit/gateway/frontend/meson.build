foreach name : ['frontend', 'peer_round', 'queue_watch']
  exe = executable('test_' + name, 'test_' + name + '.c',
    files('../../replication/replica/core_fixture.c', '../../replication/store/steps.c'),
    dependencies: [frontend_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'frontend'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
test('stream_drain', executable('test_drain', 'test_drain.c',
    dependencies: [frontend_dep, cmocka_dep], include_directories: [src_inc, test_inc],
    link_args: ['-Wl,--wrap=frontend_now_us,--wrap=frontend_end_stream,--wrap=frontend_notify_node',
      '-Wl,--wrap=frontend_reply,--wrap=http_server_stop_accepting,--wrap=http_server_close_idle',
      '-Wl,--wrap=http_server_expects_request',
      '-Wl,--wrap=http_server_queue_delay_us,--wrap=http_server_each_long_running,--wrap=http_server_disconnect_all']),
  suite: ['unit', 'gateway'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
