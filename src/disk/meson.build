# Files that outlive a power cut, and writes that nobody waits for. sim/ has a disk of its own.
durable_lib = static_library('erlmcp_durable', files('durable.c', 'write_behind.c'), include_directories: src_inc, dependencies: [base_dep, threads_dep])
durable_dep = declare_dependency(link_with: durable_lib, include_directories: src_inc, dependencies: [base_dep, threads_dep])
