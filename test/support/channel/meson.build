# The client channel, a binary protocol with which tests reach the store directly.
# Only erlmcp-channel (test/lab/programs/channel.c) serves it.
channel_inc = include_directories('..', '../../../src')
channel_deps = [base_dep, net_dep, uv_dep, crypto_dep]
channel_lib = static_library('test_channel', 'server.c', 'wire.c', dependencies: channel_deps,
  include_directories: channel_inc)
channel_dep = declare_dependency(link_with: channel_lib, dependencies: channel_deps,
  include_directories: channel_inc)
