foreach name, directory : {'client_files': 'config', 'container': 'process', 'credentials': 'auth', 'output': 'diagnostics',
  'package_command': 'package', 'package_pruning': 'package',
  'process_pool': 'process', 'remote_session': 'instance', 'sandbox_advice': 'diagnostics',
  'list_expiry': 'instance', 'secret_mask': 'config', 'secret_text': 'config',
  'unversioned': 'config', 'upstream': '.', 'pins': '.', 'pin_review': '.', 'entries': '.',
  'verdict': 'diagnostics', 'schedule': 'instance', 'publications': '.'}
  exe = executable('test_' + name, directory / 'test_' + name + '.c',
    dependencies: [upstream_dep, cmocka_dep], include_directories: [src_inc, test_inc])
  test(name, exe, suite: ['unit', 'upstream'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
test('credential_rotation', executable('test_credential_rotation', 'config/test_credential_rotation.c',
  dependencies: [upstream_dep, cmocka_dep], include_directories: [src_inc, test_inc],
  link_args: '-Wl,--wrap=provider_result_refuse'),
  suite: ['unit', 'upstream'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
test('home_entry', executable('test_home_entry', 'sandbox/test_home_entry.c',
  dependencies: [sandbox_dep, cmocka_dep], include_directories: [src_inc, test_inc]),
  suite: ['unit', 'upstream'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
test('deletion', executable('test_deletion', 'sandbox/test_deletion.c', dependencies: [sandbox_dep, cmocka_dep],
  include_directories: [src_inc, test_inc], link_args: '-Wl,--wrap=unlinkat'),
  suite: ['unit', 'upstream'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
# The sandbox lets tar read only the system's libraries, which need not include a sanitizer's.
nosy_tar = executable('nosy_tar', 'nosy_tar.c', override_options: ['b_sanitize=none', 'b_coverage=false'])
packs_exe = executable('test_packs', 'test_packs.c', dependencies: [upstream_dep, cmocka_dep],
  include_directories: [src_inc, test_inc], link_args: '-Wl,--wrap=statfs64')
foreach name, env : {'packs': ['TEST_TAR=/bin/tar', 'TEST_ABI=99'],
  'packs_with_busybox': ['TEST_TAR=/bin/busybox', 'TEST_ABI=2']}
  test(name, packs_exe, suite: ['unit', 'upstream'], protocol: 'tap', depends: nosy_tar, timeout: 120,
    env: env + ['CMOCKA_MESSAGE_OUTPUT=TAP', 'NOSY_TAR=' + nosy_tar.full_path()])
endforeach
