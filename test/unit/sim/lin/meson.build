lin_test_args = {'memory': ['-Wl,--wrap=malloc', '-Wl,--wrap=calloc', '-Wl,--wrap=realloc', '-Wl,--wrap=strdup']}
foreach name : ['history', 'lin', 'memo', 'memory']
  test('lin ' + name, executable('test_lin_' + name, 'test_' + name + '.c',
    dependencies: [lin_dep, cmocka_dep], include_directories: [src_inc, test_inc],
    link_args: lin_test_args.get(name, [])),
    suite: ['unit', 'lin'] + (name == 'lin' ? long_suites : []), timeout: 120,
    protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
# The file name of a golden history starts with its expected result.
test('golden histories', find_program('golden.sh'),
  args: [lincheck_exe, meson.project_source_root() / 'test/support/golden/histories'],
  suite: ['golden', 'lin'])
