# Option parsing and output shared by the command-line tools.
cli_src = files('cli.c', 'fork_task.c', 'format.c', 'help.c', 'node_lines.c', 'options.c',
  'remote.c', 'serve_instance.c', 'since.c', 'status.c', 'command.c', 'names.c',
  'settings_file.c', 'start_settings.c', 'hints.c', 'terminal.c', 'service.c', 'arguments.c', 'text_table.c',
  'survey.c')
cli_deps = [base_dep, os_dep, control_dep, term_dep, erlang_net_dep, config_dep, unistring_dep]
cli_lib = static_library('erlmcp_cli', cli_src, dependencies: cli_deps, kwargs: module_args)
cli_dep = declare_dependency(link_with: cli_lib, dependencies: cli_deps,
  include_directories: src_inc)
