# Builds llhttp, which uses CMake.
project('llhttp', 'c', version: '9.2.1')

headers = include_directories('include', is_system: true)
llhttp_lib = static_library('llhttp', 'src/api.c', 'src/http.c', 'src/llhttp.c', c_args: '-w',
  include_directories: headers, implicit_include_directories: false)
llhttp_dep = declare_dependency(link_with: llhttp_lib, include_directories: headers)
license = files('LICENSE-MIT')
