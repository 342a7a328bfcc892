#include "node/feature/sign_in/recheck.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/auth/auth.h"
#include "gateway/core/state.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/user_name.h"
#include "node/feature/sign_in/config.h"
#include "node/feature/sign_in/monitor.h"
#include "node/feature/sign_in/provider.h"

struct sign_in_recheck {
	struct frontend *frontend;
	struct idp_call call;
	json_t *identity; /* of the user, before the recheck */
	recheck_cb on_done;
	void *arg;
};

/* Maps a user to the monotonic time until which the provider has asked to wait. A rate limit may be
 * that of one user, so it holds back no other. */
static json_t *pauses;

static void pause_rechecks(struct frontend *f, const char *user, int64_t wait_ms)
{
	const int64_t now_ms = frontend_now_us(f) / 1000;
	const char *name;
	json_t *until_ms;
	void *next;

	if (pauses == NULL)
		pauses = json_object();
	json_object_foreach_safe(pauses, next, name, until_ms)
	{
		if (json_integer_value(until_ms) <= now_ms)
			(void)json_object_del(pauses, name);
	}
	(void)json_object_set_new(pauses, user, json_integer(now_ms + wait_ms));
}

int64_t sign_in_recheck_wait_ms(struct frontend *f, const char *user)
{
	const int64_t wait_ms = json_get_int(pauses, user) - frontend_now_us(f) / 1000;

	return wait_ms > 0 ? wait_ms : 0;
}

static void on_exchanged(struct idp_call *call, enum sign_in_step outcome)
{
	struct sign_in_recheck *recheck = CONTAINER_OF(call, struct sign_in_recheck, call);
	const struct sign_in_user *user = &call->exchange.user;
	const struct user_identity identity = {.user = user_identity_decode(recheck->identity).user,
	                                       .groups = user->groups};
	json_auto_t *encoded = user_identity_encode(&identity);
	char *text = json_dumps(encoded, JSON_COMPACT);
	struct recheck_result result = {
	    ST_REFUSED, call->exchange.reason, text, call->exchange.refresh_token,
	    outcome == OIDC_REJECTED && strcmp(call->exchange.error.code, "invalid_request") == 0};

	idp_monitor_record(call, outcome);
	if (outcome == OIDC_UNAVAILABLE && call->wait_ms > 0)
		pause_rechecks(recheck->frontend, identity.user, call->wait_ms);
	if (outcome == OIDC_REFUSED) {
		result.st = ST_REFUSED;
	} else if (outcome != OIDC_VERIFIED) {
		result.st = outcome == OIDC_REJECTED ? ST_INVALID : ST_AGAIN;
	} else if (!user_names_equal(user->name, identity.user)) {
		result.reason = "the user's name at the identity provider has changed";
	} else {
		result.reason = status_text(text != NULL ? ST_OK : ST_NOMEM);
		result.st = text == NULL ? ST_NOMEM
		                         : idp_admit(gateway_of(recheck->frontend), &identity,
		                                     user->email, &result.reason);
	}
	recheck->on_done(recheck->arg, &result);
	free(text);
	sign_in_recheck_cancel(recheck);
}

/* A login lapses when its name passes to another account, so the account's issuer is its own. */
enum status sign_in_check_issuer(struct frontend *f, const char *user)
{
	const char *issuer = json_opt_str(auth_find_provider_user(gateway_of(f), user), "issuer");

	if (issuer == NULL) /* see provider_users_table */
		issuer = sign_in_settings()->previous_issuer;
	if (issuer[0] == '\0' || oauth_issuers_match(issuer, sign_in_settings()->issuer))
		return ST_OK;
	return sign_in_has_provider() && idp_provider()->discovery.metadata != NULL ? ST_INVALID
	                                                                            : ST_AGAIN;
}

struct sign_in_recheck *sign_in_recheck_start(struct frontend *f, const struct caller *caller,
                                              const char *refresh_token, recheck_cb on_done,
                                              void *arg)
{
	const bool may_ask =
	    sign_in_has_provider() && sign_in_recheck_wait_ms(f, caller->identity.user) == 0;
	struct sign_in_recheck *recheck = may_ask ? xmalloc(sizeof *recheck) : NULL;
	const char *email =
	    json_get_str(auth_find_provider_user(gateway_of(f), caller->identity.user), "email");
	struct sign_in_user user = {.groups = caller->identity.groups};

	if (recheck == NULL)
		return NULL;
	*recheck = (struct sign_in_recheck){.frontend = f,
	                                    .identity = json_incref(caller->encoded),
	                                    .on_done = on_done,
	                                    .arg = arg};
	(void)snprintf(user.principal, sizeof user.principal, "%s", caller->principal);
	(void)snprintf(user.name, sizeof user.name, "%s", caller->identity.user);
	(void)snprintf(user.email, sizeof user.email, "%s", email);
	sign_in_exchange_init_refresh(&recheck->call.exchange, idp_provider(), &user,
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
