# Builds libraft, which uses Autotools, with the same features as Debian's package.
project('raft', 'c', version: '0.22.1')

# The sources include this header by a relative path, so it must be generated among them.
run_command('sh', '-c', '[ -e include/raft.h ] || sed s/@enable_v0@/yes/ include/raft.h.in >include/raft.h',
  check: true)
sources = run_command('sh', '-c', 'echo src/*.c', check: true).stdout().split()
libraries = [dependency('libuv'), dependency('liblz4')]

features = ['-D_GNU_SOURCE', '-DV0_ENABLED', '-DLZ4_AVAILABLE', '-DHAVE_LINUX_AIO_ABI_H', '-w']
headers = include_directories('include', is_system: true)

raft_lib = static_library('raft', sources, dependencies: libraries, implicit_include_directories: false,
  c_args: features + ['-DNDEBUG', '-fno-sanitize=all'], build_by_default: false)
raft_dep = declare_dependency(link_with: raft_lib, dependencies: libraries, include_directories: headers)

# For erlmcp's option raft_assertions. snapshotter_repair() violates one assertion on purpose
# (src/replication/consensus/internal.h), so that one is removed from a copy of its file.
checked_sources = [custom_target(input: 'src/trail.c', output: 'checked_trail.c', capture: true,
  command: ['sed', 's/assert(t->snapshot.index != last_index);//', '@INPUT@'])]
foreach source : sources
  if source != 'src/trail.c'
    checked_sources += source
  endif
endforeach
checked_lib = static_library('raft_checked', checked_sources, dependencies: libraries,
  implicit_include_directories: false, c_args: features + ['-iquote' + meson.current_source_dir() / 'src'],
  build_by_default: false)
checked_dep = declare_dependency(link_with: checked_lib, dependencies: libraries, include_directories: headers)
license = files('LICENSE')
