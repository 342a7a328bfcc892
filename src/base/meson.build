base_src = files('arena.c', 'buf.c', 'places.c', 'printable.c', 'refusal.c', 'spelling.c', 'status.c')
base_lib = static_library('erlmcp_base', base_src, include_directories: src_inc)
base_dep = declare_dependency(link_with: base_lib, include_directories: src_inc)

# A library of its own: few need jansson.
jansson_dep = dependency('jansson', version: '>=2.13')
json_lib = static_library('erlmcp_json', files('json_text.c'), include_directories: src_inc, dependencies: [base_dep, jansson_dep])
json_dep = declare_dependency(link_with: json_lib, include_directories: src_inc, dependencies: [base_dep, jansson_dep])
