# The programs themselves, with one node on loopback.
foreach name : ['cli', 'pages']
  test(name, find_program(name + '.sh'), args: meson.project_build_root() / 'src/cmd',
    depends: [erlmcp_exe, admin_exe, erl_exe], suite: ['unit', 'cmd'], protocol: 'tap',
    timeout: 120)
endforeach
