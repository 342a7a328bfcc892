# Audit records and the redaction of secrets, without I/O.
audit_src = files('allowance.c', 'call_record.c', 'gap.c', 'line_filter.c', 'recent_calls.c',
  'redact.c', 'usage.c')
audit_deps = [base_dep, m_dep]
audit_lib = static_library('erlmcp_audit', audit_src, dependencies: audit_deps,
  kwargs: module_args)
audit_dep = declare_dependency(link_with: audit_lib, dependencies: audit_deps,
  include_directories: src_inc)
