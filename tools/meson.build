# Style checks run as tests.
foreach name : ['alloc', 'json', 'layers', 'manual', 'paths', 'tables', 'words']
  test(name, find_program('lint' / name + '.sh'), suite: 'structure')
endforeach
# `make lint` has those whose verdict depends on the version of a tool.
foreach name : ['python-format', 'format', 'scripts', 'sizes', 'spelling', 'types']
  test(name, find_program('lint' / name + '.sh'), suite: 'lint', timeout: 120)
endforeach
test('tidy', find_program('lint/tidy.sh'), args: meson.project_build_root(), suite: 'lint', timeout: 600)
test('cycles', find_program('python3'), args: [files('lint/cycles.py'), meson.project_build_root()],
  suite: 'structure')
test('claims', find_program('python3'), args: files('lint/claims.py'), suite: 'structure')
test('commands', find_program('python3'), depends: [erlmcp_exe, admin_exe],
  args: [files('commands.py'), '--check', meson.project_build_root() / 'src/cmd'], suite: 'structure',
  timeout: 120)
test('conditionals', find_program('python3'), args: files('lint/conditionals.py'), suite: 'structure')
test('links', find_program('python3'), args: files('lint/links.py'), suite: 'structure')
test('pages', find_program('python3'), args: files('lint/pages.py'), suite: 'structure')
test('safety', find_program('python3'), args: files('lint/safety.py'), suite: 'structure',
  env: {'PYTHONDONTWRITEBYTECODE': '1'})
test('mutants apply', find_program('python3'), args: [files('mutants.py'), 'check'], suite: 'structure')
# This mutant is caught within a few seeds, so compiling takes longer than simulating.
test('one mutant', python, args: [files('mutants.py'), 'run', '--build', meson.current_build_dir() / 'mutants', '82-'],
  suite: 'area-analysis', env: {'CFLAGS': '-Og'}, timeout: 600)
