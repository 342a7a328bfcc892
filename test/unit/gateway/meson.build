gateway_test_args = {'eviction': ['-Wl,--wrap=frontend_now_us,--wrap=frontend_wall_ms,--wrap=frontend_random',
  '-Wl,--wrap=frontend_read_events,--wrap=frontend_cancel_request,--wrap=append_begin,--wrap=backlog_send'],
  'quorum_errors': ['-Wl,--wrap=frontend_now_us,--wrap=frontend_cancel_request,--wrap=frontend_read_session',
    '-Wl,--wrap=placement_find,--wrap=response_send_error,--wrap=frontend_is_rejecting',
    '-Wl,--wrap=frontend_message_delay_us'],
  'selection_cache': ['-Wl,--wrap=access_rules_select'],
  'listener': ['-Wl,--wrap=frontend_now_us,--wrap=frontend_random,--wrap=frontend_is_busy,--wrap=frontend_log',
    '-Wl,--wrap=response_start_sse,--wrap=response_send_event,--wrap=catalog_changes_tick'],
  'policy_hook': ['-Wl,--wrap=frontend_now_us,--wrap=frontend_set_alarm,--wrap=http_pool_open,--wrap=http_fetch_start'],
  'retention': ['-Wl,--wrap=frontend_now_us,--wrap=frontend_agreed_wall_ms,--wrap=frontend_is_serving',
    '-Wl,--wrap=frontend_table_submit,--wrap=append_begin,--wrap=append_backlog'],
  'auth_check': ['-Wl,--wrap=frontend_now_us,--wrap=frontend_agreed_wall_ms,--wrap=frontend_clocks_agree',
    '-Wl,--wrap=frontend_is_local,--wrap=frontend_is_serving,--wrap=frontend_mirror_table,--wrap=frontend_confirm',
    '-Wl,--wrap=frontend_defer_admission,--wrap=frontend_resume_admission',
    '-Wl,--wrap=frontend_wall_ms,--wrap=frontend_random,--wrap=frontend_table_submit'],
  'journal_faults': ['-Wl,--wrap=frontend_now_us,--wrap=frontend_wall_ms,--wrap=frontend_random,--wrap=frontend_process_id',
    '-Wl,--wrap=frontend_state_version,--wrap=frontend_read_events,--wrap=frontend_cancel_request',
    '-Wl,--wrap=audit_log_has_file,--wrap=gateway_record_call,--wrap=gateway_call_duration_max_ms,--wrap=forward_attach',
    '-Wl,--wrap=journal_report_no_room,--wrap=journal_make_room,--wrap=journal_delete,--wrap=gateway_call_notify_status',
    '-Wl,--wrap=gateway_create_internal_session,--wrap=append_begin,--wrap=append_retry']}
foreach name, directory : {'access_rules': 'access', 'change_queue': 'catalog', 'revision_files': 'revision', 'eviction': 'call',
  'forwarded': 'call', 'journal': 'call', 'quorum_errors': 'call', 'quota': 'limits', 'retention': 'core', 'session': 'core',
  'auth_check': 'auth', 'authzen': 'call', 'journal_faults': 'call', 'sealed_messages': 'core', 'tool_check': 'access',
  'policy_hook': 'call', 'selection_cache': 'access', 'listener': 'transport'}
  exe = executable('test_' + name, directory / 'test_' + name + '.c',
    dependencies: [gateway_dep, cmocka_dep], include_directories: [src_inc, test_inc],
    link_args: gateway_test_args.get(name, []))
  test(name, exe, suite: ['unit', 'gateway'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
