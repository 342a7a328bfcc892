test('coding agents', python, args: files('test_failover.py'), suite: 'area-clients', protocol: 'tap', env: lab_env,
  depends: [erlmcp_exe, admin_exe, epmd_exe], is_parallel: false, timeout: 400)
