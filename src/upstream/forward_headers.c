#include "upstream/forward_headers.h"

#include "lib/http/head.h"
#include "upstream/config/config.h"
#include "upstream/config/forward_headers.h"
#include "upstream/core/state.h"

enum status forward_headers_collect(const struct upstream_set *set, const struct http_head *head,
                                    json_t **ret)
{
	*ret = NULL;
	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		if (!up->removed &&
		    forward_headers_add(up->config->forward_headers, head, ret) != ST_OK) {
			json_decref(*ret);
			*ret = NULL;
			return ST_NOMEM;
		}
	}
	return ST_OK;
}

enum status forward_headers_check_values(const struct provider *provider, const json_t *headers,
                                         char reason[UPSTREAM_REASON_MAX])
{
	return forward_headers_validate(
	    ((const struct upstream *)provider)->config->forward_headers, headers, reason);
}

void forward_headers_put_identity(struct buf *b, const struct provider *provider, json_t *headers)
{
	json_auto_t *stable = json_copy(headers);

	(void)json_object_del(stable, "traceparent");
	(void)json_object_del(stable, "tracestate");
	(void)json_object_del(stable, "baggage");
	forward_headers_write(b, ((const struct upstream *)provider)->config->forward_headers,
	                      stable);
}
