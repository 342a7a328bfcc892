# A program with defects, built with the nodes' sanitizers.
if get_option('b_sanitize') == 'address,undefined'
  executable('defective_node', 'defective_node.c')
endif

test('bench histogram', executable('test_bench_histogram', 'test_histogram.c', '../../bench/histogram.c',
  dependencies: cmocka_dep, include_directories: [src_inc, test_inc, include_directories('../../bench')]),
  suite: ['area-bench', 'ci-sanitized'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
