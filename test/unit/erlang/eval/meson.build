foreach name : ['consult', 'error_text', 'eval', 'format', 'lexer', 'limits', 'parser']
  test(name, executable('test_' + name, 'test_' + name + '.c', dependencies: [eval_dep, cmocka_dep],
    include_directories: [src_inc, test_inc]), suite: ['unit', 'eval'], protocol: 'tap',
    env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
endforeach

eval_cases = executable('eval_cases', 'eval_cases.c', dependencies: eval_dep,
  include_directories: src_inc)
expressions = files('../../../support/golden/expressions.txt')
test('expressions', find_program('golden.sh'), args: [eval_cases, expressions,
  files('../../../support/golden/expressions.out')], suite: ['golden', 'eval'])
test('eval_differential', find_program('../../../interop/eval_differential.sh'),
  args: [eval_cases, expressions], suite: ['area-interop', 'ci-sanitized', 'eval'])
