# One target per decoder of untrusted input: fuzz_NAME.c defines LLVMFuzzerTestOneInput().
# libFuzzer drives it in the fuzz build. In other builds, replay.c runs its corpus as a test.
fuzz_names = {
  'ambiguity': mcp_dep,
  'audit': audit_dep,
  'authorize': authorization_server_dep,
  'authzen': gateway_dep,
  'bridge': bridge_dep,
  'catalog': upstream_dep,
  'claims': sign_in_dep,
  'client': channel_dep,
  'cluster': cluster_dep,
  'cluster_events': cluster_dep,
  'consistency': replica_dep,
  'control': control_dep,
  'epmd': dist_dep,
  'eval': eval_dep,
  'grant': upstream_oauth_dep,
  'handshake': dist_dep,
  'http': http_dep,
  'json': mcp_dep,
  'link': dist_dep,
  'login': authorization_server_dep,
  'mcp': gateway_dep,
  'mcp_client': upstream_dep,
  'mcp_http': upstream_dep,
  'note': mcp_dep,
  'oauth': resource_server_dep,
  'oidc': sign_in_dep,
  'oauth_client': upstream_oauth_dep,
  'peer': replica_dep,
  'pins': upstream_dep,
  'restart': gateway_dep,
  'services': dist_dep,
  'raft_wire': consensus_dep,
  'report': replica_dep,
  'rules': gateway_dep,
  'sandbox': sandbox_dep,
  'session': store_dep,
  'state': store_dep,
  'stderr': upstream_dep,
  'storage': consensus_dep,
  'incident': admin_dep,
  'table': table_dep,
  'term': term_dep,
  'trace': trace_dep,
  'upstream_config': upstream_dep,
  'uri_template': mcp_dep,
  'vault': vault_dep,
  'vmargs': feature_dep,
  'web': web_dep,
}

fuzzers = []
foreach name, module_dep : fuzz_names
  source = 'fuzz_' + name + '.c'
  if get_option('fuzz')
    fuzzers += executable('fuzz_' + name, source, dependencies: [base_dep, module_dep],
      include_directories: [src_inc, test_inc], c_args: '-fsanitize=fuzzer', link_args: '-fsanitize=fuzzer')
    test('fuzz ' + name, find_program('../../tools/fuzz.sh'), args: ['2', name], suite: 'fuzz',
      env: {'FUZZ_BUILD': meson.project_build_root()})
  else
    test('corpus of ' + name, executable('replay_' + name, source, 'replay.c',
      dependencies: [base_dep, module_dep], include_directories: [src_inc, test_inc]),
      args: meson.current_source_dir() / 'corpus' / name, suite: ['unit', 'corpus'])
  endif
endforeach
if get_option('fuzz')
  alias_target('fuzzers', fuzzers)
endif
