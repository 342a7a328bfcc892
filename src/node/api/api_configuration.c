/* The status of this node's servers file. It is taken from the status JSON, so that all endpoints
 * agree. */

#include "lib/base/json.h"
#include "lib/base/json_text.h"
#include "node/api/api.h"
#include "node/api/functions.h"
#include "node/api/host.h"

/* Return {ok, Text}, or NULL if out of memory. */
static const struct term *build_configuration_reply(struct arena *a, const json_t *status)
{
	const json_t *config = json_object_get(status, "upstream_config");
	const size_t len = json_dumpb(config, NULL, 0, JSON_COMPACT);
	char *text = arena_alloc(a, len + 1);

	if (text == NULL)
		return NULL;
	(void)json_dumpb(config, text, len, JSON_COMPACT);
	return term_tuple2(a, term_atom(a, "ok"), term_binary(a, text, len));
}

static void api_configuration(struct api_host *host, struct api_call *call)
{
	json_auto_t *status = NULL;
	AUTO_BUF b = buf_with_limit(API_MEMORY_MAX);

	host->ops->status(host->arg, &b);
	if (buf_status(&b) == ST_OK)
		status = json_parse(buf_view(&b));
	api_reply(call, status == NULL ? NULL : build_configuration_reply(&call->arena, status));
}

/* clang-format off */
const struct api_entry api_configuration_functions[] = {
    {"erlmcp_upstreams", "configuration", 0, "", .handler = api_configuration,
     .doc = "Returns {ok, Text} with the digest and any load error of this node's upstream file as JSON.",
     .details = "Used by `erlmcp-admin upstreams`.",
     .example = "erlmcp_upstreams:configuration()."},
    {0},
};
/* clang-format on */
