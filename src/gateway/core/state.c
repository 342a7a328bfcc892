#include "gateway/core/state.h"

#include <inttypes.h>
#include <stdio.h>

#include "gateway/frontend/internal.h"
#include "upstream/catalog.h"

struct gateway *gateway_of(const struct frontend *f)
{
	return frontend_service_arg(f, GATEWAY_SERVICE);
}

void gateway_log_warning(const struct gateway *gw, const struct provider *upstream,
                         const char *problem, const char *cause)
{
	frontend_log(gw->frontend, LOG_WARNING, "MCP server %.64s: %s: %s", upstream_name(upstream),
	             problem, cause);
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
