gateway_test_args = {'eviction': ['-Wl,--wrap=frontend_now_us,--wrap=frontend_wall_ms,--wrap=frontend_random',
  '-Wl,--wrap=frontend_read_events,--wrap=frontend_cancel_request,--wrap=append_begin,--wrap=backlog_send'],
  'quorum_errors': ['-Wl,--wrap=frontend_now_us,--wrap=frontend_cancel_request,--wrap=frontend_read_session',
    '-Wl,--wrap=placement_find,--wrap=response_send_error'],
  'retention': ['-Wl,--wrap=frontend_now_us,--wrap=frontend_agreed_wall_ms,--wrap=frontend_is_serving',
    '-Wl,--wrap=frontend_table_submit,--wrap=append_begin,--wrap=append_backlog']}
foreach name, directory : {'access_rules': 'access', 'change_queue': 'catalog', 'revision_files': 'revision', 'eviction': 'call',
  'forwarded': 'call', 'journal': 'call', 'quorum_errors': 'call', 'quota': 'limits', 'retention': 'core', 'session': 'core'}
  exe = executable('test_' + name, directory / 'test_' + name + '.c',
    dependencies: [gateway_dep, cmocka_dep], include_directories: [src_inc, test_inc],
    link_args: gateway_test_args.get(name, []))
  test(name, exe, suite: ['unit', 'gateway'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
