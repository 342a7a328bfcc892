foreach name, module_dep : {'clock': node_dep, 'health': [node_dep, jansson_dep], 'host_stats': node_dep,
    'identity_file': node_dep, 'peer_events': [node_dep, jansson_dep],
    'recent_lines': node_dep, 'rollout': [node_dep, jansson_dep], 'status_json': node_dep}
  test(name, executable('test_' + name, 'test_' + name + '.c', dependencies: [module_dep, cmocka_dep],
    include_directories: [src_inc, test_inc]), suite: ['unit', 'node'], protocol: 'tap',
    env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
test('connect_link', executable('test_connect_link', 'test_connect_link.c', dependencies: [feature_dep, cmocka_dep],
  include_directories: [src_inc, test_inc], link_args: '-Wl,--wrap=secrets_keyring,--wrap=sign_in_base_url'),
  suite: ['unit', 'node'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
