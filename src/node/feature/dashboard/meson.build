# The status page and its assets.
web_files = custom_target('web_files', output: 'web_files.c',
  input: files('live.html', 'live.js', 'limited.js', 'service.js', 'summary.js',
    'lanes.js', 'style.css', 'text.js', 'runbook.html', 'runbook.js',
    '../../../../doc/runbooks/DEPLOYMENT_RUNBOOK.md', '../../../../doc/runbooks/INCIDENT_RESPONSE.md',
    '../../../../doc/runbooks/RB-004-network-partition-basic.md', '../../../../doc/runbooks/RB-007-full-cluster-outage.md',
    '../../../../doc/runbooks/RB-008-minority-partition-handling.md', '../../../../doc/runbooks/RB-009-store-failover.md',
    '../../../../doc/runbooks/RB-010-network-partition-recovery.md', '../../../../doc/runbooks/RB-011-failing-upstream.md'),
  command: [find_program('python3'), files('../../../../tools/embed.py'), '@OUTPUT@', '@INPUT@'])
dashboard_src = files('dashboard.c', 'web.c')
dashboard_deps = [base_dep, frontend_dep, gateway_dep, feature_dep]
dashboard_lib = static_library('erlmcp_dashboard', dashboard_src, web_files,
  dependencies: dashboard_deps, kwargs: module_args)
dashboard_dep = declare_dependency(link_with: dashboard_lib, dependencies: dashboard_deps,
  include_directories: src_inc)
