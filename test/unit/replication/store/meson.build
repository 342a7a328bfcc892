store_test_args = {'memory': ['-Wl,--wrap=malloc', '-Wl,--wrap=calloc', '-Wl,--wrap=realloc']}
store_test_more = {'archive': files('steps.c'), 'snapshot': files('steps.c'), 'digest_checkpoint': files('steps.c'), 'memory': files('steps.c'),
  'streams': files('steps.c'), 'property': files('model.c', 'model_streams.c', 'model_retry.c', 'model_upload.c'), 'commands': files('steps.c'), 'retry': files('steps.c'),
  'lifetime': files('steps.c'), 'upload': files('steps.c'), 'watch': files('steps.c')}
foreach name : ['archive', 'commands', 'golden', 'lifetime', 'snapshot', 'digest_checkpoint', 'memory', 'streams', 'property', 'retry', 'store', 'upload', 'watch']
  test('store_' + name, executable('test_' + name, 'test_' + name + '.c', store_test_more.get(name, []),
    dependencies: [store_dep, cmocka_dep], include_directories: [src_inc, test_inc],
    link_args: store_test_args.get(name, []),
    c_args: ['-DGOLDEN_DIR="' + meson.project_source_root() / 'test/support/golden' + '"']), suite: ['unit', 'store'],
    timeout: 120, protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach
