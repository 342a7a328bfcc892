# The evaluator for `erlmcp eval` and sys.config.
eval_src = files('apply.c', 'builtins.c', 'builtins_binary.c', 'builtins_erlang.c',
  'builtins_guards.c', 'builtins_io.c', 'builtins_lists.c', 'builtins_maps.c', 'consult.c',
  'control.c', 'error_text.c', 'eval.c', 'expressions.c', 'lexer.c', 'machine.c', 'match.c',
  'operators.c', 'parser.c', 'parser_binary.c', 'parser_operand.c', 'parser_keywords.c')
eval_deps = [base_dep, term_dep, m_dep]
eval_lib = static_library('erlmcp_eval', eval_src, dependencies: eval_deps, kwargs: module_args)
eval_dep = declare_dependency(link_with: eval_lib, dependencies: eval_deps,
  include_directories: src_inc)
