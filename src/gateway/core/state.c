#include "gateway/core/state.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "gateway/frontend/internal.h"
#include "upstream/catalog.h"

struct gateway *gateway_of(const struct frontend *f)
{
	return frontend_service_arg(f, GATEWAY_SERVICE);
}

void gateway_log_upstream(const struct gateway *gw, enum log_level level,
                          const struct provider *upstream, const char *fmt, ...)
{
	const char *name = upstream_name(upstream);
	AUTO_BUF public_text = buf_with_limit(SIZE_MAX);
	char text[FRONTEND_LOG_MAX];
	const size_t len = (size_t)snprintf(text, sizeof text, "MCP server %.64s: ", name);
	va_list args;

	buf_printf(&public_text, "%s", text);
	va_start(args, fmt);
	public_vprintf(&public_text, fmt, args);
	(void)vsnprintf(text + len, sizeof text - len, fmt, args);
	va_end(args);
	frontend_log_about(gw->frontend, level, log_subject_of_server(name), text,
	                   buf_text(&public_text) == NULL ? "" : buf_text(&public_text));
}

void gateway_log_warning(const struct gateway *gw, const struct provider *upstream,
                         const char *problem, const char *cause)
{
	gateway_log_upstream(gw, LOG_WARNING, upstream, "%s: %s", problem, cause);
}

bool gateway_catalog_ready(const void *arg)
{
	const struct gateway *gw = arg;

	return gw->config.upstreams == NULL || upstream_set_catalog_ready(gw->config.upstreams);
}

void gateway_next_request_id(struct gateway *gw, char ret[REQUEST_ID_SIZE])
{
	if (gw->requests == 0)
		gw->request_id_prefix = frontend_random(gw->frontend);
	(void)snprintf(ret, REQUEST_ID_SIZE, "%016" PRIx64 "-%" PRIu64, gw->request_id_prefix,
	               ++gw->requests);
}
