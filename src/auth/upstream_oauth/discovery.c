#include "auth/upstream_oauth/discovery.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "auth/oauth_client/options.h"
#include "auth/upstream_oauth/challenge.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "lib/base/url.h"

/* --- URLs ------------------------------------------------------------------------------------- */

/* Parse a URL, and remove the final slash of its path. */
static bool parse_trimmed(const char *text, struct url *ret)
{
	char *slash;

	if (!url_parse(text, ret))
		return false;
	slash = strrchr(ret->path, '/');
	if (slash != NULL && slash[1] == '\0')
		*slash = '\0';
	return true;
}

/* Parse a URL from the metadata. It must have no credentials or fragment, and be safe to paste into
 * the servers file. */
static bool parse_plain(const char *text, struct url *ret)
{
	return parse_trimmed(text, ret) && ret->written.userinfo.at == NULL &&
	       strpbrk(text, "#\\\"") == NULL && strstr(text, "${") == NULL;
}

/* Return a new string without a default port. */
static json_t *format_origin(const struct url *url)
{
	const char *scheme = url->is_https ? "https" : "http";
	const unsigned default_port = url->is_https ? 443 : 80;

	if (url->port == default_port)
		return json_sprintf("%s://%s", scheme, url->host);
	return json_sprintf("%s://%s:%u", scheme, url->host, url->port);
}

/* Only an upstream that the operator reaches without TLS may name URLs without it, and only on its
 * own host or this one. */
static bool is_acceptable_url(const struct discovery *discovery, const char *text)
{
	struct url upstream;
	struct url url;

	if (!url_parse(json_string_value(discovery->resource), &upstream) ||
	    !parse_plain(text, &url) || strlen(text) > DISCOVERY_URL_MAX)
		return false;
	if (url.is_https)
		return true;
	if (upstream.is_https)
		return false;
	return strcmp(url.host, upstream.host) == 0 || strcmp(url.host, "localhost") == 0 ||
	       strcmp(url.host, "127.0.0.1") == 0;
}

/* Otherwise an upstream could obtain a token that is meant for another (RFC 9728, 7.3). */
static bool covers_upstream(const struct discovery *discovery, const char *resource)
{
	struct url upstream;
	struct url named;
	size_t len;

	if (!parse_trimmed(json_string_value(discovery->resource), &upstream) ||
	    !parse_plain(resource, &named))
		return false;
	if (named.is_https != upstream.is_https || strcmp(named.host, upstream.host) != 0 ||
	    named.port != upstream.port)
		return false;
	len = strlen(named.path);
	return text_starts_with(upstream.path, named.path) &&
	       (upstream.path[len] == '\0' || upstream.path[len] == '/');
}

static bool has_host_of(const char *text, const json_t *other)
{
	struct url a;
	struct url b;

	return url_parse(text, &a) && url_parse(json_string_value(other), &b) &&
	       strcmp(a.host, b.host) == 0;
}

/* --- The authorization server ----------------------------------------------------------------- */

#define SET_IF_TRUSTED "An operator who trusts it can set "

/* The first error stands. */
PRINTF(2, 3) static void fail(struct discovery *discovery, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	if (discovery->error[0] == '\0')
		(void)vsnprintf(discovery->error, sizeof discovery->error, format, arguments);
	va_end(arguments);
	oauth_sanitize(discovery->error);
}

/* url may be NULL. */
static void check_length(struct discovery *discovery, const char *what, const char *url)
{
	if (url != NULL && strlen(url) > DISCOVERY_URL_MAX)
		fail(discovery, "its %s has %zu bytes; the limit is %d", what, strlen(url),
		     DISCOVERY_URL_MAX);
}

static bool is_configured(const struct discovery *discovery, const char *key)
{
	return json_object_get(discovery->options, key) != NULL ||
	       json_object_get(json_object_get(discovery->options, "params"), key) != NULL;
}

static void require_named_issuer(struct discovery *discovery, const char *what, const char *value)
{
	const char *issuer = json_string_value(discovery->issuer);

	if (!is_configured(discovery, "issuer"))
		fail(discovery,
		     "the metadata of %.180s %s%.180s. " SET_IF_TRUSTED
		     "\"issuer\": \"%.180s\" in \"oauth\"",
		     issuer, what, value, issuer);
}

static void check_endpoints(struct discovery *discovery, json_t *metadata)
{
	static const char *const members[] = {"authorization_endpoint", "token_endpoint",
	                                      "registration_endpoint", "revocation_endpoint"};
	const char *authorization;

	oauth_options_override_endpoints(discovery->options, metadata);
	for (size_t i = 0; i < ARRAY_LEN(members); i++) {
		const char *url = json_opt_str(metadata, members[i]);

		check_length(discovery, members[i], url);
		if (!is_acceptable_url(discovery, url))
			(void)json_object_del(metadata, members[i]);
		else if (!has_host_of(url, discovery->issuer))
			require_named_issuer(discovery, "has an endpoint on another host, ", url);
	}
	authorization = json_opt_str(metadata, "authorization_endpoint");
	if (authorization == NULL || json_opt_str(metadata, "token_endpoint") == NULL)
		fail(discovery, "its authorization server has no valid HTTPS endpoints");
	else if (!is_configured(discovery, "authorizationUrl") &&
	         !has_host_of(authorization, discovery->issuer))
		fail(discovery,
		     "the issuer %.180s sends users to another host. " SET_IF_TRUSTED
		     "\"authorizationUrl\": \"%.300s\" in \"oauth\"",
		     json_string_value(discovery->issuer), authorization);
}

/* Entra and Cognito support PKCE without declaring any method. */
static void read_server_metadata(struct discovery *discovery, json_t *metadata)
{
	static const char methods[] = "code_challenge_methods_supported";
	const char *declared = json_opt_str(metadata, "issuer");

	if (declared != NULL &&
	    !oauth_issuers_match(declared, json_string_value(discovery->issuer)))
		require_named_issuer(discovery, "names another issuer, ", declared);
	if (json_array_size(json_object_get(metadata, methods)) > 0 &&
	    !oauth_lists(metadata, methods, "S256"))
		require_named_issuer(discovery, "does not list the PKCE method ", "S256");
	check_endpoints(discovery, metadata);
	/* A server must not pass off another host's authorization responses as its own. */
	if (!has_host_of(declared, discovery->issuer) &&
	    json_object_set(metadata, "issuer", discovery->issuer) != 0)
		fail(discovery, "%s", status_text(ST_NOMEM));
	if (discovery->error[0] == '\0')
		discovery->server = json_incref(metadata);
}

static void add_candidate(struct discovery *discovery, json_t *url)
{
	json_t *candidates = discovery->candidates;

	if (json_equal(url, json_array_get(candidates, json_array_size(candidates) - 1)) != 1)
		(void)json_array_append(candidates, url);
	json_decref(url);
}

/* A server of MCP 2025-03-26 has no resource metadata, and is its own authorization server. */
static void select_issuer(struct discovery *discovery)
{
	json_t *named = json_object_get(discovery->options, "issuer");
	struct url upstream = {0};
	const bool is_valid = url_parse(json_string_value(discovery->resource), &upstream);
	json_auto_t *origin = is_valid ? format_origin(&upstream) : NULL;
	json_t *selected = discovery->advertised != NULL ? discovery->advertised : origin;
	char url[SERVER_URL_MAX];
	const char *issuer;

	discovery->issuer = json_incref(named != NULL ? named : selected);
	issuer = json_string_value(discovery->issuer);
	(void)json_array_clear(discovery->candidates);
	check_length(discovery, "issuer", issuer);
	if (!is_acceptable_url(discovery, issuer)) {
		fail(discovery, "its authorization server has no valid HTTPS URL");
	} else if (named == NULL && !has_host_of(issuer, discovery->resource)) {
		fail(discovery,
		     "it is on %.180s, but asks for tokens from a server on another "
		     "host. " SET_IF_TRUSTED "\"issuer\": \"%.300s\" in \"oauth\"",
		     upstream.host, issuer);
	} else if (is_configured(discovery, "authorizationUrl") &&
	           is_configured(discovery, "tokenUrl")) {
		json_auto_t *metadata = json_object();

		read_server_metadata(discovery, metadata);
	} else {
		for (enum oauth_metadata_location at = 0; at < OAUTH_METADATA_LOCATIONS; at++) {
			oauth_metadata_url(issuer, at, url);
			add_candidate(discovery, json_string(url));
		}
	}
}

/* --- The upstream ----------------------------------------------------------------------------- */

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
		fail(discovery, "its scopes exceed %d bytes; set \"scope\" in \"oauth\"",
		     DISCOVERY_SCOPE_SIZE - 1);
}

static void read_resource_metadata(struct discovery *discovery, const json_t *document)
{
	json_t *servers = json_object_get(document, "authorization_servers");
	const char *resource = json_opt_str(document, "resource");
	json_t *chosen = json_array_get(servers, 0);

	if (covers_upstream(discovery, resource)) {
		json_decref(discovery->resource);
		discovery->resource = json_incref(json_object_get(document, "resource"));
	} else if (!is_configured(discovery, "resource")) {
		fail(discovery,
		     "its metadata describes another resource than its URL, %.180s. " SET_IF_TRUSTED
		     "\"resource\": \"%.*s\" in \"oauth\"",
		     json_string_value(discovery->resource), (int)strcspn(resource, "$\"\\"),
		     resource);
	}
	for (size_t i = json_array_size(servers); i-- > 0;) {
		if (has_host_of(json_string_value(json_array_get(servers, i)), discovery->resource))
			chosen = json_array_get(servers, i);
	}
	discovery->advertised = json_incref(chosen);
	if (discovery->scope[0] == '\0' && !is_configured(discovery, "scope"))
		join_scopes(discovery, json_object_get(document, "scopes_supported"));
	select_issuer(discovery);
}

static void check_progress(struct discovery *discovery)
{
	const char *advertised = json_string_value(discovery->advertised);
	const char *issuer;

	if (json_array_size(discovery->candidates) == 0 && discovery->issuer == NULL)
		select_issuer(discovery);
	issuer = json_string_value(discovery->issuer);
	if (json_array_size(discovery->candidates) > 0 || discovery->server != NULL ||
	    issuer == NULL)
		return;
	if (is_acceptable_url(discovery, advertised) && !oauth_issuers_match(advertised, issuer))
		fail(discovery,
		     "%.180s has no OAuth metadata, and the upstream names another "
		     "server. " SET_IF_TRUSTED "\"issuer\": \"%.300s\" in \"oauth\"",
		     issuer, advertised);
	else if (discovery->refusal != NULL)
		fail(discovery, "fetching its OAuth metadata failed: %s",
		     json_string_value(discovery->refusal));
	else
		fail(
		    discovery,
		    "%.180s publishes no OAuth metadata. An operator can set \"issuer\", "
		    "\"authorizationUrl\" and \"tokenUrl\" in \"oauth\", or a token in \"headers\"",
		    issuer);
}

void discovery_start(struct discovery *discovery, const char *url, const char *challenge,
                     json_t *options)
{
	static const char location[] = "%s/.well-known/oauth-protected-resource%s";
	struct url parts;
	json_auto_t *formatted = parse_trimmed(url, &parts) ? format_origin(&parts) : NULL;
	const char *origin = json_string_value(formatted);
	char named[CHALLENGE_SIZE];

	*discovery =
	    (struct discovery){.options = json_incref(options), .candidates = json_array()};
	(void)challenge_parameter(challenge, "scope", discovery->scope, sizeof discovery->scope);
	/* The query and the credentials of the URL may be secrets. */
	discovery->resource = origin == NULL ? NULL : json_sprintf("%s%s", origin, parts.path);
	if (origin != NULL &&
	    !(is_configured(discovery, "issuer") && is_configured(discovery, "scope") &&
	      is_configured(discovery, "resource"))) {
		if (challenge_parameter(challenge, "resource_metadata", named, sizeof named) &&
		    is_acceptable_url(discovery, named))
			add_candidate(discovery, json_string(named));
		check_length(discovery, "resource_metadata", named);
		add_candidate(discovery, json_sprintf(location, origin, parts.path));
		add_candidate(discovery, json_sprintf(location, origin, ""));
	}
	check_progress(discovery);
}

const char *discovery_next_url(const struct discovery *discovery)
{
	return discovery->error[0] != '\0' || discovery->server != NULL
	           ? NULL
	           : json_string_value(json_array_get(discovery->candidates, 0));
}

bool discovery_follow_redirect(struct discovery *discovery, unsigned http_status,
                               const char *location)
{
	char url[SERVER_URL_MAX];

	return oauth_follow_redirect(discovery_next_url(discovery), http_status, location,
	                             &discovery->redirects, url) &&
	       is_acceptable_url(discovery, url) &&
	       json_array_set_new(discovery->candidates, 0, json_string(url)) == 0;
}

void discovery_on_response(struct discovery *discovery, unsigned http_status,
                           struct bytes_view body)
{
	json_auto_t *document = http_status / 100 == 2 ? oauth_parse_document(body) : NULL;
	const char *url = discovery_next_url(discovery);
	/* The first requests contain the upstream's path, which may be a secret. */
	json_auto_t *outcome =
	    json_sprintf("HTTP %u from %.*s%s", http_status, (int)url_origin_length(url), url,
	                 http_status / 100 == 3 ? "; " OAUTH_REDIRECT_RULE : "");

	if (http_status / 100 != 2 && http_status != 404 && discovery->refusal == NULL)
		discovery->refusal = json_incref(outcome);
	/* Continuing after an outage could select another authorization server. */
	if (http_status >= 500 || http_status == 429)
		fail(discovery, "its OAuth metadata is temporarily unavailable: %s",
		     outcome != NULL ? json_string_value(outcome) : "");
	else if (discovery->issuer == NULL && json_opt_str(document, "resource") != NULL)
		read_resource_metadata(discovery, document);
	else if (discovery->issuer != NULL && (json_opt_str(document, "issuer") != NULL ||
	                                       json_opt_str(document, "token_endpoint") != NULL))
		read_server_metadata(discovery, document);
	else
		(void)json_array_remove(discovery->candidates, 0);
	check_progress(discovery);
}

const char *discovery_scope_ceiling(const json_t *options)
{
	const json_t *exact = json_object_get(json_object_get(options, "params"), "scope");

	if (exact == NULL)
		return json_opt_str(options, "scope");
	return json_is_string(exact) ? json_string_value(exact) : "";
}

bool discovery_allows_issuer(const char *url, const json_t *options, const char *issuer)
{
	const char *named = json_opt_str(options, "issuer");
	json_auto_t *upstream = json_string_nocheck(url);

	return named != NULL ? oauth_issuers_match(named, issuer)
	                     : upstream != NULL && has_host_of(issuer, upstream);
}

void discovery_close(struct discovery *discovery)
{
	json_decref(discovery->server);
	json_decref(discovery->issuer);
	json_decref(discovery->resource);
	json_decref(discovery->options);
	json_decref(discovery->advertised);
	json_decref(discovery->candidates);
	json_decref(discovery->refusal);
	*discovery = (struct discovery){0};
}
