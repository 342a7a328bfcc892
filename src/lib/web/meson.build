# HTML, forms, cookies and CSRF tokens for the pages that browsers use, without I/O.
web_src = files('cookie.c', 'csrf.c', 'form.c', 'html.c', 'page.c')
web_deps = [base_dep, http_dep, crypto_dep, curl_dep]
web_lib = static_library('erlmcp_web', web_src, dependencies: web_deps, kwargs: module_args)
web_dep = declare_dependency(link_with: web_lib, dependencies: web_deps,
  include_directories: src_inc)
