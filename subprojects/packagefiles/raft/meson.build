# Builds libraft, which uses Autotools, with the same features as Debian's package.
project('raft', 'c', version: '0.22.1')

# The sources include this header by a relative path, so it must be generated among them.
run_command('sh', '-c', '[ -e include/raft.h ] || sed s/@enable_v0@/yes/ include/raft.h.in >include/raft.h',
  check: true)
sources = run_command('sh', '-c', 'echo src/*.c', check: true).stdout().split()
libraries = [dependency('libuv'), dependency('liblz4')]

raft_lib = static_library('raft', sources, dependencies: libraries, implicit_include_directories: false,
  c_args: ['-D_GNU_SOURCE', '-DNDEBUG', '-DV0_ENABLED', '-DLZ4_AVAILABLE', '-DHAVE_LINUX_AIO_ABI_H',
    '-fno-sanitize=all', '-w'])
raft_dep = declare_dependency(link_with: raft_lib, dependencies: libraries,
  include_directories: include_directories('include', is_system: true))
license = files('LICENSE')
