#include "upstream/instance/token.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "upstream/config/config.h"
#include "upstream/instance/lists.h"
#include "upstream/instance/state.h"
#include "upstream/transport/http.h"

#define BEARER "Bearer "

static const struct user_credential_source *source_of(const struct instance *inst)
{
	return inst->upstream->set->ops.user_credentials[USER_CREDENTIAL_TOKEN];
}

/* error may be NULL. */
static void set_failure(struct token_renewal *renewal, const struct error *error)
{
	char *text = error == NULL ? NULL : error_text(error, ERROR_FOR_USER);

	json_decref(renewal->failure);
	renewal->failure = json_string(text);
	renewal->needs_login = error != NULL && error->code == ST_NOT_FOUND;
	renewal->is_outage = error != NULL && error->code == ST_IO;
	free(text);
}

bool instance_set_token(struct instance *inst, const char *user, const char *token)
{
	json_t *header = token == NULL ? NULL : json_sprintf(BEARER "%s", token);
	const bool is_same = json_equal(header, json_object_get(inst->token, "Authorization")) == 1;

	if (inst->renewal.user == NULL && user != NULL)
		inst->renewal.user = xstrdup(user);
	/* It may have other scopes or another account. Listing after each 401 could loop forever.
	 */
	inst->renewal.is_unlisted |= !is_same;
	if (inst->renewal.is_unlisted && user != NULL) {
		inst->renewal.is_unlisted = false;
		instance_expect_tools(inst);
	}
	if (is_same) {
		json_decref(header);
		return true;
	}
	if (inst->token == NULL)
		inst->token = json_object();
	set_failure(&inst->renewal, NULL);
	upstream_backoff_reset(&inst->backoff);
	return json_object_set_new(inst->token, "Authorization", header) == 0 &&
	       secrets_add(&inst->secrets, "token", token, true);
}

static void on_renewed(struct user_credential_request *request, const char *token,
                       const struct error *error)
{
	struct instance *inst = CONTAINER_OF(request, struct instance, renewal.request);

	json_decref(inst->renewal.strings);
	inst->renewal.strings = NULL;
	if (token != NULL &&
	    inst->token != NULL) /* a reload drops it, as the URL may have changed */
		(void)instance_set_token(inst, NULL, token);
	set_failure(&inst->renewal, error);
	transport_http_resume(inst->transport);
}

bool instance_request_token(struct instance *inst, user_credential_cb on_done)
{
	const struct upstream_config *config = inst->upstream->config;
	const char *header = json_opt_str(inst->token, "Authorization");
	struct token_renewal *renewal = &inst->renewal;

	renewal->strings = json_pack("[s, s, s?]", config->name, config->url,
	                             header == NULL ? NULL : header + strlen(BEARER));
	if (renewal->strings == NULL)
		return false;
	renewal->request = (struct user_credential_request){
	    .user = renewal->user,
	    .upstream = json_string_value(json_array_get(renewal->strings, 0)),
	    .destination = json_string_value(json_array_get(renewal->strings, 1)),
	    .rejected = json_string_value(json_array_get(renewal->strings, 2)),
	    .done = on_done};
	source_of(inst)->get(&renewal->request);
	return true;
}

void instance_renew_token(struct instance *inst)
{
	if (inst->renewal.user == NULL || json_object_size(inst->token) == 0 ||
	    !instance_request_token(inst, on_renewed))
		transport_http_resume(inst->transport);
}

void instance_cancel_renewal(struct instance *inst)
{
	if (inst->renewal.strings == NULL)
		return;
	source_of(inst)->cancel(&inst->renewal.request);
	json_decref(inst->renewal.strings);
	inst->renewal.strings = NULL;
}
