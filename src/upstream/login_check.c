#include "upstream/login_check.h"

#include <stdio.h>
#include <string.h>

#include "auth/upstream_oauth/discovery.h"
#include "lib/http/io/fetch.h"
#include "upstream/auth/credentials.h"
#include "upstream/config/config.h"
#include "upstream/config/findings.h"

/* A ping creates no session. Only the headers of the response matter. */
static void request_challenge(struct http_fetch *fetch, const struct upstream_config *config)
{
	static const char ping[] = "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"ping\"}";
	const char *configured = credentials_config(config->credentials)->headers;
	json_t *headers = json_sprintf(
	    "Accept: application/json, text/event-stream\nContent-Type: application/json\n%s",
	    configured == NULL ? "" : configured);
	struct http_client_request request = {.method = "POST",
	                                      .url = config->url,
	                                      .headers = json_string_value(headers),
	                                      .body = {(const uint8_t *)ping, sizeof ping - 1}};

	(void)credentials_check_certificate(config->credentials, 1);
	request.client_pem = credentials_client_pem(config->credentials);
	http_fetch_blocking(fetch, &request, 1);
	request.method = "GET"; /* for the HTTP+SSE transport */
	request.body = (struct bytes_view){NULL, 0};
	if (fetch->code == 404 || fetch->code == 405)
		http_fetch_blocking(fetch, &request, 1);
	json_decref(headers);
}

static void discover_server(struct http_fetch *fetch, const struct upstream_config *config,
                            const struct http_guard *guard)
{
	struct http_client_request request = {
	    .method = "GET", .headers = "Accept: application/json\n", .guard = guard};
	struct discovery discovery;

	discovery_start(&discovery, config->url, fetch->challenge, config->login);
	while ((request.url = discovery_next_url(&discovery)) != NULL) {
		http_fetch_blocking(fetch, &request, OAUTH_DOCUMENT_MAX);
		if (fetch->failure[0] != '\0' && fetch->code < 300)
			(void)snprintf(discovery.error, sizeof discovery.error,
			               "fetching its OAuth metadata failed: %s", fetch->failure);
		else if (!discovery_follow_redirect(&discovery, fetch->code, fetch->location))
			discovery_on_response(&discovery, fetch->code, buf_view(&fetch->body));
	}
	if (discovery.server == NULL)
		upstream_config_warn(config, UPSTREAM_LOG_WARNING, "oauth",
		                     "see doc/guides/connected-accounts.md",
		                     "users cannot connect: %s", discovery.error);
	discovery_close(&discovery);
}

void upstream_check_login(const struct upstream_config *config, const struct http_guard *guard)
{
	struct http_fetch fetch = {.code = 0};

	request_challenge(&fetch, config);
	if (fetch.code == 0 || fetch.code / 100 == 3 || fetch.code == 429 || fetch.code >= 500)
		upstream_config_warn(
		    config, UPSTREAM_LOG_WARNING, "url", "check \"url\" and try again",
		    "cannot check whether it needs a login: %s",
		    fetch.code == 0 ? fetch.failure : "it redirects or is unavailable");
	else if (config->login != NULL ||
	         (fetch.code == 401 && strcasestr(fetch.challenge, "Bearer") != NULL))
		discover_server(&fetch, config, guard);
	else if (fetch.code == 401)
		upstream_config_warn(config, UPSTREAM_LOG_WARNING, "url",
		                     "check the credentials in its entry",
		                     "it responds with HTTP 401 and offers no login");
	http_fetch_close(&fetch);
}
