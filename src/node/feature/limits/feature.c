/* The limits on what one principal may use of a node (doc/guides/limits.md). gateway/limits
 * enforces them. Those on the replicated state are settings of the core. */
#include "lib/net/listener.h"
#include "node/feature/list.h"

#define FIELD(name) offsetof(struct quota_config, name)

/* clang-format off */
static const struct config_key keys[] = {
	{ .name = "principal_rate_max", .type = CONFIG_INT, .offset = FIELD(rate),
	  .min = 0, .max = 10000000, .default_value = "0", .env = "ERLMCP_PRINCIPAL_RATE_MAX", .unit = "requests per second",
	  .help = "Maximum sustained rate of MCP requests from one principal to this node. Further requests are rejected with 429. 0 selects 250 for each user, and no limit for anonymous clients and holders of mcp_token (doc/guides/limits.md)." },
	{ .name = "principal_burst_max", .type = CONFIG_INT, .offset = FIELD(burst),
	  .min = 0, .max = 10000000, .default_value = "0", .env = "ERLMCP_PRINCIPAL_BURST_MAX", .unit = "requests",
	  .help = "Number of requests that a principal with a rate limit may send at once after a pause. 0 selects twice its rate." },
	{ .name = "principal_calls_max", .type = CONFIG_INT, .offset = FIELD(calls),
	  .min = 0, .max = 10000000, .default_value = "0", .env = "ERLMCP_PRINCIPAL_CALLS_MAX", .unit = "calls",
	  .help = "Maximum number of concurrent calls of one principal that this node has received or is running. 0 selects 64 for each user, and no limit for anonymous clients and holders of mcp_token (doc/guides/limits.md)." },
	{ .name = "principal_connections_max", .type = CONFIG_INT, .offset = FIELD(connections),
	  .min = 0, .max = 60000, .default_value = "0", .env = "ERLMCP_PRINCIPAL_CONNECTIONS_MAX", .unit = "connections",
	  .help = "Maximum number of open MCP requests and streams of one principal on this node. 0 selects a quarter of http_max_connections for each user, and no limit for anonymous clients and holders of mcp_token (doc/guides/limits.md)." },
	{0},
};
/* clang-format on */

static enum status start_limits(struct feature_context *self)
{
	struct gateway_config *gateway = &self->host->gateway_config;

	gateway->quotas = *(const struct quota_config *)self->settings;
	gateway->quotas.node_connections =
	    listener_http_conn_limit(self->host->config->http_max_connections);
	gateway->quotas.node_request_bytes = gateway->request_bytes_max;
	return ST_OK;
}

const struct feature limits_feature = {
    .settings = {.keys = keys, .size = sizeof(struct quota_config)},
    .start = start_limits,
};
