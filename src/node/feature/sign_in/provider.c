#include "node/feature/sign_in/provider.h"

#include <stdio.h>

#include "auth/identity/allow_list.h"
#include "gateway/access/access.h"
#include "gateway/auth/key_fetch.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "node/feature/sign_in/config.h"
#include "upstream/core/ops.h"

enum {
	CALLS_MAX = 128,            /* per purpose */
	USERINFO_TIMEOUT_MS = 5000, /* leaves time to continue without it */
};

static struct {
	struct frontend *frontend;
	struct http_pool *pool; /* NULL without a provider, and once the thread is stopping */
	struct oidc_provider provider;
	const json_t *allow; /* oidc_allow */
	struct key_fetch keys;
	bool failing; /* a failure of the discovery has been logged */
	struct queue calls;
	unsigned n_calls[IDP_PURPOSES];
} idp;

struct oidc_provider *idp_provider(void)
{
	return &idp.provider;
}

static const char *ca_file(void)
{
	return sign_in_settings()->ca_file[0] == '\0' ? NULL : sign_in_settings()->ca_file;
}

const json_t *idp_allow_list(const struct gateway *gw)
{
	const json_t *rules = access_document(gw);
	const json_t *list = json_object_get(rules, "signIn");

	return list == NULL && rules != NULL && json_array_size(idp.allow) > 0 ? idp.allow : list;
}

enum status idp_admit(const struct gateway *gw, const struct user_identity *identity,
                      const char *email, const char **ret_reason)
{
	const json_t *list = idp_allow_list(gw);
	json_t *groups = access_list_groups(gw, identity);
	const bool known = list != NULL && groups != NULL;
	const bool admitted = allow_list_admits(list, identity->user, email, groups);

	json_decref(groups);
	if (admitted)
		return ST_OK;
	if (!known)
		*ret_reason = "this node has no list of who may sign in: ask the operator to check "
		              "the access rules";
	else if (json_array_size(identity->groups) == 0 && allow_list_uses(list, "group:"))
		*ret_reason = "signIn or oidc_allow does not admit this account, and the provider "
		              "sent no groups for it: check oidc_groups_claim, and for Okta or "
		              "Dex, add groups to oidc_scopes";
	else if (list == idp.allow)
		*ret_reason =
		    "this account is not among the domains, groups and users in oidc_allow";
	else
		*ret_reason = "this account is not in the signIn list of the access rules";
	return known ? ST_REFUSED : ST_AGAIN;
}

/* --- Exchanges ------------------------------------------------------------------------------- */

static void stop_call(struct idp_call *call)
{
	if (call->on_done == NULL)
		return;
	call->on_done = NULL;
	idp.n_calls[call->purpose]--;
	queue_remove(&call->link);
	http_fetch_close(&call->fetch);
}

static void on_call_response(struct http_fetch *fetch);

/* Returns OIDC_WAIT, or the outcome of the call. */
static enum sign_in_step step_call(struct idp_call *call)
{
	struct sign_in_exchange *exchange = &call->exchange;
	const int64_t now_us = frontend_now_us(idp.frontend);
	enum sign_in_step step =
	    sign_in_exchange_poll(exchange, now_us, frontend_agreed_wall_ms(idp.frontend));
	const struct http_client_request request = {
	    .method = exchange->request.body.len > 0 ? "POST" : "GET",
	    .url = exchange->url,
	    .headers = step == OIDC_SEND ? buf_text(&exchange->request.headers) : NULL,
	    .body = buf_view(&exchange->request.body),
	    .ca_file = ca_file(),
	    .timeout_ms = exchange->request.body.len > 0 ? (call->deadline_us - now_us) / 1000 + 1
	                                                 : USERINFO_TIMEOUT_MS,
	    .at_most_once = exchange->request.body.len > 0};

	if (step != OIDC_WAIT && step != OIDC_SEND)
		return step;
	if (now_us < call->deadline_us &&
	    (step == OIDC_WAIT || http_fetch_start(&call->fetch, idp.pool, &request,
	                                           OAUTH_DOCUMENT_MAX, on_call_response) == ST_OK))
		return OIDC_WAIT;
	exchange->reason = "the identity provider did not respond in time";
	return OIDC_UNAVAILABLE;
}

static void advance_call(struct idp_call *call)
{
	void (*on_done)(struct idp_call *, enum sign_in_step) = call->on_done;
	const enum sign_in_step step = step_call(call);

	if (step == OIDC_WAIT)
		return;
	stop_call(call);
	on_done(call, step);
}

static void on_call_response(struct http_fetch *fetch)
{
	struct idp_call *call = CONTAINER_OF(fetch, struct idp_call, fetch);

	idp.provider.allow = idp_allow_list(gateway_of(idp.frontend));
	idp.provider.has_rules = access_has_rules(gateway_of(idp.frontend));
	call->wait_ms = oauth_wait_ms(fetch->code, fetch->retry_after_ms);
	if (!sign_in_exchange_follow_redirect(&call->exchange, fetch->code, fetch->location))
		sign_in_exchange_on_response(&call->exchange, fetch->failure, fetch->code,
		                             buf_view(&fetch->body));
	advance_call(call);
}

bool idp_call_start(struct idp_call *call, enum idp_purpose purpose, int64_t timeout_ms,
                    void (*on_done)(struct idp_call *call, enum sign_in_step outcome))
{
	if (idp.pool == NULL || idp.n_calls[purpose] == CALLS_MAX)
		return false;
	call->on_done = on_done;
	call->purpose = purpose;
	call->wait_ms = 0;
	call->deadline_us = frontend_now_us(idp.frontend) + timeout_ms * 1000;
	idp.n_calls[purpose]++;
	queue_init(&call->link);
	queue_push(&idp.calls, &call->link);
	if (step_call(call) != OIDC_WAIT) /* the next tick reports the failure */
		call->deadline_us = 0;
	return true;
}

void idp_call_close(struct idp_call *call)
{
	stop_call(call);
	sign_in_exchange_close(&call->exchange);
}

/* A callback may close other calls, so the list is rotated rather than traversed. */
static void advance_calls(void)
{
	for (unsigned n =
	         idp.n_calls[IDP_SIGN_IN] + idp.n_calls[IDP_RECHECK] + idp.n_calls[IDP_PROBE];
	     n > 0 && !queue_empty(&idp.calls); n--) {
		struct idp_call *front = QUEUE_FIRST(struct idp_call, &idp.calls, link);

		queue_remove(&front->link);
		queue_push(&idp.calls, &front->link);
		advance_call(front);
	}
}

/* --- Discovery ------------------------------------------------------------------------------- */

static void log_discovery(const struct key_refresh *discovery)
{
	if (idp.failing == (discovery->failures > 0))
		return;
	idp.failing = !idp.failing;
	frontend_log(idp.frontend, LOG_WARNING, "%s%s",
	             idp.failing ? "Cannot fetch the OpenID Connect provider's metadata and keys: "
	                         : "The OpenID Connect provider is reachable again",
	             idp.failing ? discovery->error : "");
}

static void on_discovered(struct key_fetch *keys)
{
	log_discovery(keys->refresh);
	advance_calls();
}

void idp_tick(void)
{
	if (idp.pool == NULL)
		return;
	advance_calls();
	key_fetch_tick(&idp.keys);
}

enum status idp_open(struct frontend *f, struct uv_loop_s *loop, const json_t *options,
                     const json_t *allow)
{
	if (!sign_in_has_provider())
		return ST_OK;
	if (http_pool_open(loop, &idp.pool) != ST_OK)
		return ST_NOMEM;
	idp.frontend = f;
	queue_init(&idp.calls);
	oidc_provider_init(&idp.provider, sign_in_settings(), options, sign_in_base_url());
	idp.keys = (struct key_fetch){.refresh = &idp.provider.discovery,
	                              .frontend = f,
	                              .pool = idp.pool,
	                              .on_finished = on_discovered};
	idp.allow = allow;
	idp_tick();
	return ST_OK;
}

void idp_close(void)
{
	if (idp.pool == NULL)
		return;
	while (!queue_empty(&idp.calls))
		stop_call(CONTAINER_OF(queue_front(&idp.calls), struct idp_call, link));
	http_fetch_close(&idp.keys.fetch);
	http_pool_close(idp.pool);
	idp.pool = NULL;
	key_refresh_close(&idp.provider.discovery);
	key_refresh_init(&idp.provider.discovery, &idp.provider.token_settings);
}
