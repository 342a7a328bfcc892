#include "gateway/auth/key_fetch.h"

#include "auth/oauth_client/token_request.h"
#include "gateway/frontend/frontend.h"

static void deliver_response(struct key_fetch *keys, const struct key_response *response)
{
	key_refresh_on_response(keys->refresh, response);
	http_fetch_close(&keys->fetch);
	if (keys->refresh->state == REFRESH_IDLE)
		keys->on_finished(keys);
}

static void on_key_response(struct http_fetch *fetch)
{
	struct key_fetch *keys = CONTAINER_OF(fetch, struct key_fetch, fetch);
	const int64_t wait_ms = oauth_wait_ms(fetch->code, fetch->retry_after_ms);

	deliver_response(keys, &(struct key_response){
	                           .failure = fetch->failure[0] == '\0' ? NULL : fetch->failure,
	                           .code = fetch->code,
	                           .location = fetch->location,
	                           .body = buf_view(&fetch->body),
	                           .resume_us = frontend_now_us(keys->frontend) + wait_ms * 1000});
	key_fetch_tick(keys);
}

void key_fetch_tick(struct key_fetch *keys)
{
	const char *ca_file = keys->refresh->settings->ca_file;
	struct http_client_request request = {
	    .method = "GET",
	    .headers = "Accept: application/json, application/jwk-set+json\n"
	               "User-Agent: erlmcp/" ERLMCP_VERSION "\n",
	    .ca_file = ca_file[0] == '\0' ? NULL : ca_file};

	request.url =
	    key_refresh_poll(keys->refresh, frontend_now_us(keys->frontend), &request.timeout_ms);
	if (request.url != NULL && http_fetch_start(&keys->fetch, keys->pool, &request,
	                                            KEY_REFRESH_BODY_MAX, on_key_response) != ST_OK)
		deliver_response(keys, &(struct key_response){.failure = status_text(ST_NOMEM)});
}
