# Runbooks and deployments in real containers. Skipped if no container engine is available.
# The Debian modules that parse manifests require the system Python.
foreach name : ['rb008', 'rb010', 'mcp_servers', 'pods']
  test('containers ' + name.replace('_', ' '), name.startswith('rb') ? python : debian_python, args: files('test_' + name + '.py'),
    suite: 'area-containers', protocol: 'tap', env: lab_env, depends: [erlmcp_exe, admin_exe, epmd_exe, erl_exe],
    is_parallel: false, timeout: 400)
endforeach
