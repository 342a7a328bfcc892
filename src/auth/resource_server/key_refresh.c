#include "auth/resource_server/key_refresh.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "auth/oauth_client/metadata.h"
#include "auth/oauth_client/options.h"
#include "lib/base/json_text.h"
#include "lib/base/url.h"

void key_refresh_init(struct key_refresh *r, const struct resource_server_settings *settings)
{
	*r = (struct key_refresh){.settings = settings,
	                          .checked_us = INT64_MIN,
	                          .started_us = INT64_MIN,
	                          .resume_us = INT64_MIN};
}

void key_refresh_close(struct key_refresh *r)
{
	jwks_free(r->keys);
	json_decref(r->document);
	json_decref(r->metadata);
}

void key_refresh_demand(struct key_refresh *r)
{
	r->demanded = true;
}

bool key_refresh_has_answered(const struct key_refresh *r, int64_t wanted_us)
{
	return r->checked_us >= wanted_us || r->resume_us > wanted_us + KEY_REFRESH_TIMEOUT_US / 2;
}

static void set_metadata_url(struct key_refresh *r)
{
	oauth_metadata_url(r->settings->issuer, r->is_openid ? OAUTH_METADATA_OPENID : r->location,
	                   r->url);
	r->state = REFRESH_DISCOVERING;
}

static void set_jwks_url(struct key_refresh *r, const char *url)
{
	(void)snprintf(r->url, sizeof r->url, "%s", url);
	r->state = REFRESH_FETCHING;
}

static bool is_due(const struct key_refresh *r, int64_t now_us)
{
	int64_t wait_us = r->settings->jwks_refresh_interval_ms * 1000;

	if (r->failures > 0 && wait_us > KEY_REFRESH_RETRY_US)
		wait_us = KEY_REFRESH_RETRY_US;
	if (r->demanded || wait_us < KEY_REFRESH_PAUSE_US)
		wait_us = KEY_REFRESH_PAUSE_US;
	return now_us >= r->started_us + wait_us && now_us >= r->resume_us;
}

const char *key_refresh_poll(struct key_refresh *r, int64_t now_us, int64_t *ret_timeout_ms)
{
	int64_t left_ms;

	if (r->in_flight || (r->state == REFRESH_IDLE && !is_due(r, now_us)))
		return NULL;
	if (r->state == REFRESH_IDLE) {
		r->started_us = now_us;
		r->demanded = false;
		r->locations_tried = r->redirects = 0;
		if (r->settings->jwks_uri[0] != '\0')
			set_jwks_url(r, r->settings->jwks_uri);
		else
			set_metadata_url(r);
	}
	left_ms = (r->started_us + KEY_REFRESH_TIMEOUT_US - now_us) / 1000;
	*ret_timeout_ms = left_ms > 0 ? left_ms : 1;
	r->in_flight = true;
	return r->url;
}

/* End the refresh. problem is NULL if it succeeded. */
static void finish(struct key_refresh *r, const char *problem)
{
	r->state = REFRESH_IDLE;
	r->checked_us = r->started_us;
	r->failures = problem == NULL ? 0 : r->failures + 1;
	if (problem == NULL)
		return;
	(void)snprintf(r->error, sizeof r->error, "GET %.150s: %.340s", r->url, problem);
	oauth_sanitize(r->error);
}

static bool replace_keys(struct key_refresh *r, json_t *document)
{
	struct jwks *keys;

	if (json_equal(document, r->document))
		return true;
	if (jwks_import(document, &keys) != ST_OK)
		return false;
	jwks_free(r->keys);
	json_decref(r->document);
	r->keys = keys;
	r->document = json_incref(document);
	r->version++;
	return true;
}

/* A set without usable keys still replaces the old one: the provider has withdrawn those keys. */
static void on_key_set(struct key_refresh *r, json_t *document)
{
	if (!replace_keys(r, document))
		finish(r, "the response is not a JSON Web Key Set");
	else if (jwks_count(r->keys) == 0)
		finish(r, "the key set has no public signature key of type EC, or RSA with 2048 to "
		          "8192 bits");
	else
		finish(r, NULL);
}

static bool is_configured_issuer(const struct key_refresh *r, const char *issuer)
{
	if (r->is_openid)
		return oauth_issuers_match(issuer, r->settings->issuer);
	return strcmp(issuer, r->settings->issuer) == 0; /* RFC 8414, 3.3 */
}

static void on_metadata(struct key_refresh *r, json_t *metadata)
{
	const char *issuer = json_opt_str(metadata, "issuer");
	const char *url = json_opt_str(metadata, "jwks_uri");
	const char *setting = r->is_openid ? "oidc_issuer" : "oauth_issuer";
	char problem[KEY_REFRESH_ERROR_MAX];

	if (r->is_openid && (issuer == NULL || url == NULL)) {
		finish(r, "no metadata with a jwks_uri; correct oidc_issuer, or name the endpoints "
		          "in oidc_options");
	} else if (issuer == NULL || url == NULL) {
		r->location = (r->location + 1) % OAUTH_METADATA_LOCATIONS;
		if (++r->locations_tried < OAUTH_METADATA_LOCATIONS)
			set_metadata_url(r);
		else
			finish(r,
			       "no metadata with a jwks_uri here or at the other well-known URLs; "
			       "correct oauth_issuer or set oauth_jwks_uri");
	} else if (!is_configured_issuer(r, issuer)) {
		(void)snprintf(
		    problem, sizeof problem,
		    "%s must equal the issuer in the metadata, not \"%.120s\": set %s = %.120s",
		    setting, r->settings->issuer, setting, issuer);
		finish(r, problem);
	} else if (!oauth_key_url_is_allowed(r->settings, url) ||
	           (!r->settings->allow_http_jwks && url_is_https(issuer) && !url_is_https(url))) {
		finish(r, "the jwks_uri in the metadata is not an https:// URL (http:// needs "
		          "oauth_allow_http_jwks)");
	} else {
		json_decref(r->metadata);
		r->metadata = json_incref(metadata);
		set_jwks_url(r, url);
	}
}

static json_t *parse(struct bytes_view text)
{
	return text.len == 0 ? NULL
	                     : json_loadb((const char *)text.at, text.len,
	                                  JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL, NULL);
}

void key_refresh_on_response(struct key_refresh *r, const struct key_response *response)
{
	char problem[KEY_REFRESH_ERROR_MAX];
	json_auto_t *document = NULL;

	assert(r->in_flight);
	r->in_flight = false;
	if (response->failure != NULL) {
		finish(r, response->failure);
		return;
	}
	if (oauth_follow_redirect(r->url, response->code, response->location, &r->redirects,
	                          r->url))
		return;
	if (response->code >= 500 || response->code == 429 ||
	    (response->code != 200 && (r->is_openid || r->state == REFRESH_FETCHING))) {
		(void)snprintf(problem, sizeof problem, "HTTP status %u%s", response->code,
		               response->code / 100 == 3 ? "; " OAUTH_REDIRECT_RULE : "");
		finish(r, problem);
		r->resume_us = response->resume_us;
		return;
	}
	document = response->code == 200 ? parse(response->body) : NULL;
	if (r->state == REFRESH_DISCOVERING) {
		oauth_options_override_endpoints(r->options, document);
		on_metadata(r, document);
	} else {
		on_key_set(r, document);
	}
}

char *key_refresh_save(const struct key_refresh *r)
{
	json_auto_t *saved = json_pack("{s:s, s:s, s:O}", "issuer", r->settings->issuer, "jwks_uri",
	                               r->settings->jwks_uri, "jwks", r->document);

	return json_dumps(saved, JSON_COMPACT);
}

bool key_refresh_restore(struct key_refresh *r, struct bytes_view text)
{
	json_auto_t *saved = parse(text);
	const char *issuer = json_opt_str(saved, "issuer");
	const char *url = json_opt_str(saved, "jwks_uri");

	return issuer != NULL && strcmp(issuer, r->settings->issuer) == 0 && url != NULL &&
	       strcmp(url, r->settings->jwks_uri) == 0 &&
	       replace_keys(r, json_object_get(saved, "jwks"));
}
