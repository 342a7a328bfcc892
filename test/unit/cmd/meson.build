# The programs themselves, with one node on loopback.
foreach name, suites : {'cli': ['unit', 'cmd'], 'pages': ['area-gateway', 'ci-sanitized']}
  test(name, find_program(name + '.sh'), args: meson.project_build_root() / 'src/cmd',
    depends: [erlmcp_exe, admin_exe, erl_exe], suite: suites, protocol: 'tap',
    timeout: 120)
endforeach
