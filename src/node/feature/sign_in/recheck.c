#include "node/feature/sign_in/recheck.h"

#include <stdlib.h>
#include <string.h>

#include "node/feature/sign_in/config.h"
#include "node/feature/sign_in/provider.h"

struct sign_in_recheck {
	struct frontend *frontend;
	struct idp_call call;
	json_t *identity; /* of the user, before the recheck */
	recheck_cb on_done;
	void *arg;
};

/* Return why a user whom the provider still accepts must be refused, or NULL. Sets the groups of
 * identity to the current ones. */
static const char *apply_claims(const struct sign_in_recheck *recheck,
                                struct user_identity *identity)
{
	const struct sign_in_exchange *exchange = &recheck->call.exchange;
	const char *email = exchange->user.email;

	if (exchange->without_claims)
		email = strcmp(sign_in_settings()->user_claim, "email") == 0 ? identity->user : "";
	else if (strcmp(exchange->user.name, identity->user) != 0)
		return "the user's name at the identity provider has changed";
	else
		identity->groups = exchange->user.groups;
	return idp_allows(recheck->frontend, identity, email) ? NULL : IDP_NOT_ALLOWED;
}

static void on_exchanged(struct idp_call *call, enum sign_in_step outcome)
{
	struct sign_in_recheck *recheck = CONTAINER_OF(call, struct sign_in_recheck, call);
	const struct user_identity before = user_identity_decode(recheck->identity);
	struct user_identity identity = {.user = before.user, .groups = before.groups};
	struct recheck_result result = {
	    .outcome = outcome == OIDC_UNAVAILABLE ? RECHECK_UNAVAILABLE : RECHECK_REFUSED,
	    .reason =
	        outcome == OIDC_VERIFIED ? apply_claims(recheck, &identity) : call->exchange.reason,
	    .refresh_token = call->exchange.refresh_token};

	if (result.reason == NULL) {
		result.identity = user_identity_encode(&identity);
		result.outcome = result.identity != NULL ? RECHECK_ALLOWED : RECHECK_UNAVAILABLE;
		result.reason = result.identity != NULL ? NULL : status_text(ST_NOMEM);
	}
	recheck->on_done(recheck->arg, &result);
	json_decref(result.identity);
	sign_in_recheck_cancel(recheck);
}

struct sign_in_recheck *sign_in_recheck_start(struct frontend *f, const struct caller *caller,
                                              const char *refresh_token, recheck_cb on_done,
                                              void *arg)
{
	struct sign_in_recheck *recheck = sign_in_has_provider() ? malloc(sizeof *recheck) : NULL;

	if (recheck == NULL)
		return NULL;
	*recheck = (struct sign_in_recheck){.frontend = f,
	                                    .identity = json_incref(caller->encoded),
	                                    .on_done = on_done,
	                                    .arg = arg};
	sign_in_exchange_init_refresh(&recheck->call.exchange, idp_provider(), caller->principal,
	                              refresh_token);
	if (idp_call_start(&recheck->call, IDP_RECHECK, RECHECK_TIMEOUT_MS, on_exchanged))
		return recheck;
	sign_in_recheck_cancel(recheck);
	return NULL;
}

void sign_in_recheck_cancel(struct sign_in_recheck *recheck)
{
	idp_call_close(&recheck->call);
	json_decref(recheck->identity);
	free(recheck);
}
