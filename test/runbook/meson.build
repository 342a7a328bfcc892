# The runbook scripts against fake nodes. Needs neither root nor a network.
test('scripts of the runbooks', find_program('python3'), args: files('test_scripts.py'),
  suite: ['unit', 'runbook'], protocol: 'tap',
  env: {'PYTHONPATH': meson.project_source_root() / 'test' / 'lab', 'PYTHONDONTWRITEBYTECODE': '1'})

# Every command of the runbooks, in containers.
test('runbooks', find_program('python3'), args: files('test_executable.py'), suite: 'area-operations', protocol: 'tap',
  env: {'LAB_BUILD': meson.project_build_root(), 'PYTHONDONTWRITEBYTECODE': '1'},
  depends: [erlmcp_exe, admin_exe, erl_exe, epmd_exe], timeout: 400,
  priority: 2) # Start first: this is the longest test, and it mostly waits.
