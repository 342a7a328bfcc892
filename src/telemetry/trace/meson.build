# W3C trace context, OpenTelemetry spans and their export over OTLP/HTTP.
trace_src = files('config.c', 'context.c', 'otlp.c', 'span.c', 'tracer.c')
trace_deps = [base_dep, http_dep, http_io_dep, metrics_dep]
trace_lib = static_library('erlmcp_trace', trace_src, dependencies: trace_deps,
  kwargs: module_args)
trace_dep = declare_dependency(link_with: trace_lib, dependencies: trace_deps,
  include_directories: src_inc)
