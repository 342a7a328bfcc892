#include "auth/upstream_oauth/discovery.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include <curl/curl.h>

#include "auth/upstream_oauth/challenge.h"

/* --- URLs ------------------------------------------------------------------------------------- */

/* The members are NULL if the URL is invalid. */
struct url_parts {
	json_t *origin; /* without a default port */
	char *host;
	char *path; /* without a trailing slash */
	bool is_https;
	bool is_plain; /* it has neither credentials nor a fragment */
};

static bool has_part(CURLU *url, CURLUPart part)
{
	char *text = NULL;
	const bool found = curl_url_get(url, part, &text, 0) == CURLUE_OK;

	curl_free(text);
	return found;
}

static void convert_to_lowercase(char *text)
{
	for (; *text != '\0'; text++)
		*text = (char)tolower((unsigned char)*text);
}

static struct url_parts split_url(const char *text)
{
	struct url_parts parts = {0};
	CURLU *url = curl_url();
	char *scheme = NULL;
	char *port = NULL;

	if (url != NULL && text != NULL && curl_url_set(url, CURLUPART_URL, text, 0) == CURLUE_OK &&
	    curl_url_get(url, CURLUPART_SCHEME, &scheme, 0) == CURLUE_OK &&
	    (strcmp(scheme, "https") == 0 || strcmp(scheme, "http") == 0) &&
	    curl_url_get(url, CURLUPART_HOST, &parts.host, 0) == CURLUE_OK &&
	    curl_url_get(url, CURLUPART_PATH, &parts.path, 0) == CURLUE_OK) {
		const size_t len = strlen(parts.path);

		(void)curl_url_get(url, CURLUPART_PORT, &port, CURLU_NO_DEFAULT_PORT);
		convert_to_lowercase(parts.host);
		if (len > 0 && parts.path[len - 1] == '/')
			parts.path[len - 1] = '\0';
		parts.origin = json_sprintf("%s://%s%s%s", scheme, parts.host,
		                            port != NULL ? ":" : "", port != NULL ? port : "");
		parts.is_https = strcmp(scheme, "https") == 0;
		parts.is_plain = !has_part(url, CURLUPART_USER) && strpbrk(text, "#\\") == NULL;
	}
	curl_free(scheme);
	curl_free(port);
	curl_url_cleanup(url);
	return parts;
}

static void free_parts(struct url_parts *parts)
{
	json_decref(parts->origin);
	curl_free(parts->host);
	curl_free(parts->path);
}

/* Only an upstream that the operator reaches without TLS may name URLs without it, and only on its
 * own host or this one. */
static bool is_acceptable_url(const struct discovery *discovery, const char *text)
{
	struct url_parts upstream = split_url(json_string_value(discovery->resource));
	struct url_parts url = split_url(text);
	const bool acceptable =
	    url.origin != NULL && upstream.origin != NULL && url.is_plain &&
	    strlen(text) <= DISCOVERY_URL_MAX &&
	    (url.is_https || (!upstream.is_https && (strcmp(url.host, upstream.host) == 0 ||
	                                             strcmp(url.host, "localhost") == 0 ||
	                                             strcmp(url.host, "127.0.0.1") == 0)));

	free_parts(&upstream);
	free_parts(&url);
	return acceptable;
}

/* Otherwise an upstream could obtain a token that is meant for another (RFC 9728, 7.3). */
static bool covers_upstream(const struct discovery *discovery, const char *resource)
{
	struct url_parts upstream = split_url(json_string_value(discovery->resource));
	struct url_parts named = split_url(resource);
	const size_t len = named.origin == NULL ? 0 : strlen(named.path);
	const bool covers = named.origin != NULL && upstream.origin != NULL &&
	                    json_equal(named.origin, upstream.origin) == 1 && named.is_plain &&
	                    strncmp(upstream.path, named.path, len) == 0 &&
	                    (upstream.path[len] == '\0' || upstream.path[len] == '/');

	free_parts(&upstream);
	free_parts(&named);
	return covers;
}

static void add_candidate(struct discovery *discovery, const struct url_parts *url,
                          const char *before, const char *document, const char *after)
{
	(void)json_array_append_new(discovery->candidates,
	                            json_sprintf("%s%s/.well-known/%s%s",
	                                         json_string_value(url->origin), before, document,
	                                         after));
}

/* --- Steps ------------------------------------------------------------------------------------ */

static const char *text_of(const json_t *object, const char *member)
{
	return json_string_value(json_object_get(object, member));
}

static bool contains(const json_t *array, const char *value)
{
	for (size_t i = 0; i < json_array_size(array); i++) {
		const char *item = json_string_value(json_array_get(array, i));

		if (item != NULL && strcmp(item, value) == 0)
			return true;
	}
	return false;
}

/* Look for the metadata of the configured issuer or, if there is none, of the borrowed one. */
static void select_issuer(struct discovery *discovery, json_t *issuer)
{
	struct url_parts url;

	if (discovery->issuer == NULL)
		discovery->issuer = json_incref(issuer);
	discovery->has_issuer = true;
	(void)json_array_clear(discovery->candidates);
	if (!is_acceptable_url(discovery, json_string_value(discovery->issuer))) {
		discovery->error = "its authorization server has no valid HTTPS URL";
		return;
	}
	url = split_url(json_string_value(discovery->issuer));
	if (url.origin != NULL) {
		add_candidate(discovery, &url, "", "oauth-authorization-server", url.path);
		add_candidate(discovery, &url, "", "openid-configuration", url.path);
		if (url.path[0] != '\0')
			add_candidate(discovery, &url, url.path, "openid-configuration", "");
	}
	free_parts(&url);
}

static void join_scopes(struct discovery *discovery, const json_t *scopes)
{
	size_t len = 0;

	for (size_t i = 0; i < json_array_size(scopes) && len < sizeof discovery->scope; i++) {
		const char *scope = json_string_value(json_array_get(scopes, i));

		if (scope != NULL)
			len +=
			    (size_t)snprintf(discovery->scope + len, sizeof discovery->scope - len,
			                     "%s%s", len == 0 ? "" : " ", scope);
	}
	if (len >= sizeof discovery->scope)
		discovery->error = "it lists too many scopes; set \"scope\" in \"oauth\"";
}

static void read_resource_metadata(struct discovery *discovery, const json_t *document)
{
	const json_t *servers = json_object_get(document, "authorization_servers");

	if (!covers_upstream(discovery, text_of(document, "resource"))) {
		discovery->error = "its metadata describes another resource than its URL";
		return;
	}
	if (discovery->issuer != NULL && !contains(servers, json_string_value(discovery->issuer))) {
		discovery->error =
		    "it does not name the \"issuer\" in \"oauth\" as its authorization "
		    "server";
		return;
	}
	json_decref(discovery->resource);
	discovery->resource = json_incref(json_object_get(document, "resource"));
	if (discovery->scope[0] == '\0')
		join_scopes(discovery, json_object_get(document, "scopes_supported"));
	select_issuer(discovery, json_array_get(servers, 0));
}

static void read_server_metadata(struct discovery *discovery, json_t *document)
{
	static const char *const optional[] = {"registration_endpoint", "revocation_endpoint"};

	for (size_t i = 0; i < sizeof optional / sizeof optional[0]; i++) {
		if (!is_acceptable_url(discovery, text_of(document, optional[i])))
			(void)json_object_del(document, optional[i]);
	}
	if (json_equal(json_object_get(document, "issuer"), discovery->issuer) != 1)
		discovery->error = "the metadata of its authorization server names another issuer";
	else if (!is_acceptable_url(discovery, text_of(document, "authorization_endpoint")) ||
	         !is_acceptable_url(discovery, text_of(document, "token_endpoint")))
		discovery->error = "its authorization server has no valid HTTPS endpoints";
	else if (!contains(json_object_get(document, "code_challenge_methods_supported"), "S256"))
		discovery->error = "its authorization server does not declare PKCE with S256";
	else
		discovery->server = json_incref(document);
}

/* A server of MCP 2025-03-26 has no resource metadata, and is its own authorization server. */
static void try_next_candidate(struct discovery *discovery)
{
	(void)json_array_remove(discovery->candidates, 0);
	if (json_array_size(discovery->candidates) == 0 && !discovery->has_issuer) {
		struct url_parts url = split_url(json_string_value(discovery->resource));

		select_issuer(discovery, url.origin);
		free_parts(&url);
	}
}

static void check_progress(struct discovery *discovery)
{
	if (discovery->error == NULL && discovery->server == NULL &&
	    json_array_size(discovery->candidates) == 0)
		discovery->error = "it publishes no OAuth metadata, so its entry needs a token in "
		                   "\"headers\"";
}

void discovery_start(struct discovery *discovery, const char *url, const char *challenge,
                     const char *issuer)
{
	struct url_parts parts = split_url(url);
	char named[DISCOVERY_URL_MAX + 1];

	*discovery = (struct discovery){.issuer = json_string(issuer), .candidates = json_array()};
	(void)challenge_parameter(challenge, "scope", discovery->scope, sizeof discovery->scope);
	if (parts.origin != NULL && (issuer == NULL || discovery->issuer != NULL)) {
		/* The query and the credentials of the URL may be secrets. */
		discovery->resource =
		    json_sprintf("%s%s", json_string_value(parts.origin), parts.path);
		if (challenge_parameter(challenge, "resource_metadata", named, sizeof named) &&
		    is_acceptable_url(discovery, named))
			(void)json_array_append_new(discovery->candidates, json_string(named));
		add_candidate(discovery, &parts, "", "oauth-protected-resource", parts.path);
		if (parts.path[0] != '\0')
			add_candidate(discovery, &parts, "", "oauth-protected-resource", "");
	}
	free_parts(&parts);
	check_progress(discovery);
}

const char *discovery_next_url(const struct discovery *discovery)
{
	return discovery->error != NULL || discovery->server != NULL
	           ? NULL
	           : json_string_value(json_array_get(discovery->candidates, 0));
}

void discovery_on_response(struct discovery *discovery, unsigned http_status,
                           struct bytes_view body)
{
	json_t *document = http_status != 200 || body.len == 0 || body.len > DISCOVERY_DOCUMENT_MAX
	                       ? NULL
	                       : json_loadb((const char *)body.at, body.len, 0, NULL);

	/* Continuing after an outage could select another authorization server. */
	if (http_status >= 500 || http_status == 429)
		discovery->error = "its OAuth metadata is temporarily unavailable";
	else if (json_object_get(document, discovery->has_issuer ? "issuer" : "resource") == NULL)
		try_next_candidate(discovery);
	else if (discovery->has_issuer)
		read_server_metadata(discovery, document);
	else
		read_resource_metadata(discovery, document);
	json_decref(document);
	check_progress(discovery);
}

const char *discovery_server_text(const struct discovery *discovery, const char *member)
{
	return text_of(discovery->server, member);
}

bool discovery_server_lists(const struct discovery *discovery, const char *member,
                            const char *value)
{
	return contains(json_object_get(discovery->server, member), value);
}

void discovery_close(struct discovery *discovery)
{
	json_decref(discovery->server);
	json_decref(discovery->resource);
	json_decref(discovery->issuer);
	json_decref(discovery->candidates);
	*discovery = (struct discovery){0};
}
