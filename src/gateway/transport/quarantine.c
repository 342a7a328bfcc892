#include "gateway/transport/quarantine.h"

#include <stdlib.h>

#include "gateway/catalog/endpoint.h"
#include "gateway/transport/rejection.h"
#include "lib/base/json_text.h"
#include "lib/base/quarantine.h"
#include "lib/base/text.h"
#include "upstream/catalog.h"

/* After 503, a load balancer would take the request to the nodes that it has not crashed yet. After
 * 403, clients would sign in again. */
static bool admit_unless_refused(struct mcp_request *request, enum rejection_form form,
                                 const char *cause)
{
	const struct rejection rejection = {.form = form,
	                                    .http_status = 429,
	                                    .rpc_code = RPC_REJECTED,
	                                    .cause = cause,
	                                    .advice = "retry later, or ask an operator",
	                                    .retry_after_s = 60};

	if (cause == NULL)
		return true;
	request->denial = DENIAL_LIMITED;
	rejection_send(request, NULL, &rejection);
	return false;
}

bool quarantine_admit_user(struct mcp_request *request)
{
	const char *cause = quarantine_check_user(request->gateway->config.quarantine,
	                                          request->caller->identity.user);

	return admit_unless_refused(request, REJECTION_TEXT, cause);
}

static const char *check_upstream(const struct mcp_request *request, const char *upstream)
{
	return quarantine_check_upstream(request->gateway->config.quarantine, upstream,
	                                 request->caller->identity.user);
}

/* The catalog of a refused upstream is not loaded, so only the prefix tells that a name is its. */
static const char *check_unknown_name(const struct mcp_request *request, const char *name)
{
	const struct gateway *gw = request->gateway;
	const struct catalog_view view = upstream_set_view(gw->config.upstreams, gw->config.catalog,
	                                                   request_endpoint_name(request));
	const char *cause = NULL;

	for (size_t i = 0; i < view.n && cause == NULL; i++) {
		const struct catalog_source *source = &view.sources[i];
		const char *refusal = check_upstream(request, source->name);

		if (refusal != NULL && text_starts_with(name, source->prefix) &&
		    endpoint_is_granted(gw, request->caller, source->name))
			cause = refusal;
	}
	free(view.sources);
	return cause;
}

bool quarantine_admit_target(struct mcp_request *request)
{
	const struct catalog_entry *entry = request->entry;
	const char *cause = NULL;

	if (entry != NULL && provider_is_upstream(entry->provider))
		cause = check_upstream(request, upstream_name(entry->provider));
	else if (entry == NULL && request->unresolved_code != 0)
		cause = check_unknown_name(request, json_get_str(request->message.params, "name"));
	return admit_unless_refused(request, REJECTION_RPC_ERROR, cause);
}
