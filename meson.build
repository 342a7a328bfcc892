project('erlmcp', 'c',
  version: '0.2.0',
  license: 'Apache-2.0',
  meson_version: '>=1.0',
  default_options: ['c_std=gnu11', 'warning_level=3', 'werror=true', 'buildtype=debugoptimized',
    'b_ndebug=false', 'b_pie=true'])

cc = meson.get_compiler('c')

add_project_arguments('-D_GNU_SOURCE', '-DERLMCP_VERSION="' + meson.project_version() + '"', language: 'c')
add_project_arguments(cc.get_supported_arguments(
  '-Wconversion', '-Wshadow', '-Wstrict-prototypes', '-Wmissing-prototypes', '-Wvla', '-Wundef',
  '-Wformat=2', '-Wimplicit-fallthrough', '-Wpointer-arith', '-Wwrite-strings', '-Wcast-qual',
  '-fno-omit-frame-pointer', '-fstack-protector-strong'), language: 'c')
if get_option('optimization') != '0' and get_option('b_sanitize') == 'none'
  add_project_arguments('-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=2', language: 'c')
endif

src_inc = include_directories('src')

uv_dep = dependency('libuv', version: '>=1.44')
crypto_dep = dependency('libcrypto')
threads_dep = dependency('threads')
xxhash_dep = dependency('libxxhash')

# src/consensus depends on internals of this exact release (doc/decisions/0003). The header is
# checked too, because it can come from a different installation than the pkg-config file.
raft_dep = dependency('raft', version: '==0.22.1', required: false)
if not raft_dep.found() or not cc.compiles('''#include <raft.h>
    _Static_assert(RAFT_VERSION_NUMBER == 2201, "unsupported libraft");''',
    dependencies: raft_dep, name: 'libraft is 0.22.1')
  error('erlmcp requires exactly libraft 0.22.1. Run `make deps` to install it (from backports ' +
    'on Debian 12). See doc/decisions/0003-libraft-behind-a-guard.md.')
endif

ei_dep = declare_dependency(
  dependencies: cc.find_library('ei', dirs: ['/usr/lib/erlang/usr/lib', '/usr/lib/erlang/lib/erl_interface/lib'],
    required: false).found() ? cc.find_library('ei', dirs: ['/usr/lib/erlang/usr/lib']) : cc.find_library('ei'),
  compile_args: ['-D_REENTRANT'])

subdir('src/address')
subdir('src/base')
subdir('src/disk')
subdir('src/term')
subdir('src/eval')
subdir('src/dist')
subdir('src/cluster')
subdir('src/session')
subdir('src/consensus')
subdir('src/http')
subdir('src/web')
subdir('src/mcp')
subdir('src/bridge')
subdir('src/io')
subdir('src/metrics')
subdir('src/upstream')
subdir('src/config')
subdir('src/replica')
subdir('src/frontend')
subdir('src/api')
subdir('src/node')
subdir('src/cmd')
subdir('sim/lin')
subdir('sim')
subdir('test')
subdir('bench')
subdir('tools')
