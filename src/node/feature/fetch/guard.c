#include "node/feature/fetch/guard.h"

#include "node/feature/list.h"

struct fetch_settings {
	char allowed_networks[CONFIG_PATH_MAX];
	char proxy[CONFIG_PATH_MAX];
};

/* clang-format off */
static const struct config_key keys[] = {
	{ .name = "fetch_allowed_networks", .type = CONFIG_STRING, .offset = offsetof(struct fetch_settings, allowed_networks),
	  .max = CONFIG_PATH_MAX, .env = "ERLMCP_FETCH_ALLOWED_NETWORKS",
	  .help = "Comma-separated internal addresses and CIDR ranges that URLs in the OAuth metadata of clients and upstreams may reach. Default: none." },
	{ .name = "fetch_proxy", .type = CONFIG_STRING, .offset = offsetof(struct fetch_settings, proxy),
	  .max = CONFIG_PATH_MAX, .env = "ERLMCP_FETCH_PROXY", .secret = true,
	  .help = "Proxy for those URLs, which ignore HTTPS_PROXY. The proxy must then refuse internal addresses itself. Hosts in NO_PROXY are reached directly, subject to fetch_allowed_networks. Default: none." },
	{0},
};
/* clang-format on */

static const char *check_settings(const void *values)
{
	const struct fetch_settings *settings = values;
	struct address_ranges ranges;

	return address_ranges_parse(settings->allowed_networks, &ranges)
	           ? NULL
	           : "fetch_allowed_networks is invalid: list up to 64 addresses or CIDR ranges, "
	             "as "
	             "in 10.1.0.0/16,fd00::7";
}

static enum status start_fetch(struct feature_context *self)
{
	const struct fetch_settings *settings = self->settings;
	struct http_guard *guard = self->state;

	guard->proxy = settings->proxy[0] == '\0' ? NULL : settings->proxy;
	return address_ranges_parse(settings->allowed_networks, &guard->allowed) ? ST_OK
	                                                                         : ST_INVALID;
}

const struct http_guard *fetch_guard(void)
{
	return feature_context(&fetch_feature)->state;
}

const struct feature fetch_feature = {
    .settings = {.keys = keys, .size = sizeof(struct fetch_settings), .check = check_settings},
    .state_size = sizeof(struct http_guard),
    .start = start_fetch,
};
