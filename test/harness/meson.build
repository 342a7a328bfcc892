# Tests of the test harness. They need a program with defects, built with the nodes' sanitizers.
if get_option('b_sanitize') == 'address,undefined'
  defective_exe = executable('defective_node', 'defective_node.c')
  harness_path = [meson.project_source_root() / 'test/lab', meson.project_source_root() / 'tools']
  foreach name : ['harness', 'sanitizers']
    test(name, python, args: files('test_' + name + '.py'), suite: 'harness', protocol: 'tap',
      env: lab_env + {'PYTHONPATH': ':'.join(harness_path)}, depends: [erlmcp_exe, defective_exe])
  endforeach
endif
