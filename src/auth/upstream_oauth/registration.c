#include "auth/upstream_oauth/registration.h"

#include <string.h>

#include "auth/upstream_oauth/discovery.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"

#define METHOD "token_endpoint_auth_method"

/* Servers disagree on how Basic credentials are encoded, so the body is preferred. */
static const char *choose_method(const struct discovery *discovery)
{
	return oauth_choose_method(discovery->server, discovery->options, OAUTH_SECRET_POST) ==
	               OAUTH_SECRET_POST
	           ? "client_secret_post"
	           : "client_secret_basic";
}

static json_t *new_client(const char *id, const char *secret, const char *method)
{
	if (secret == NULL || secret[0] == '\0' || strcmp(method, "none") == 0)
		return json_pack("{s:s, s:s}", "client_id", id, METHOD, "none");
	return json_pack("{s:s, s:s, s:s}", "client_id", id, METHOD, method, "client_secret",
	                 secret);
}

struct oauth_credentials registration_credentials(const json_t *client)
{
	return (struct oauth_credentials){
	    .client_id = json_opt_str(client, "client_id"),
	    .secret = json_opt_str(client, "client_secret"),
	    .method = oauth_lists(client, METHOD, "client_secret_basic") ? OAUTH_SECRET_BASIC
	                                                                 : OAUTH_SECRET_POST};
}

json_t *registration_known_client(const struct discovery *discovery, const char *id,
                                  const char *secret)
{
	return new_client(id, secret, choose_method(discovery));
}

/* OpenID providers accept a loopback redirect URI without TLS only from a native client. */
static json_t *describe_gateway(const char *client_id, const char *redirect_uri, const char *method,
                                const char *scope)
{
	return json_pack("{s:s*, s:s, s:s, s:[s], s:[s, s], s:[s], s:s, s:s*}", "client_id",
	                 client_id, "client_name", "erlmcp", "application_type",
	                 text_starts_with(redirect_uri, "https:") ? "web" : "native",
	                 "redirect_uris", redirect_uri, "grant_types", "authorization_code",
	                 "refresh_token", "response_types", "code", METHOD, method, "scope", scope);
}

json_t *registration_document(const char *client_id, const char *redirect_uri)
{
	return describe_gateway(client_id, redirect_uri, "none", NULL);
}

static bool may_support(const struct discovery *discovery, const char *member, const char *value)
{
	return json_array_size(json_object_get(discovery->server, member)) == 0 ||
	       oauth_lists(discovery->server, member, value);
}

/* A public client has no secret that could expire, and PKCE protects its codes. */
json_t *registration_request(const struct discovery *discovery, const char *redirect_uri,
                             const char *scope, bool may_be_public)
{
	const bool is_public = may_be_public &&
	                       may_support(discovery, METHOD "s_supported", "none") &&
	                       json_opt_str(discovery->options, "authMethod") == NULL;
	json_t *request =
	    describe_gateway(NULL, redirect_uri, is_public ? "none" : choose_method(discovery),
	                     scope[0] == '\0' ? NULL : scope);

	if (!may_support(discovery, "grant_types_supported", "refresh_token"))
		(void)json_array_remove(json_object_get(request, "grant_types"), 1);
	return request;
}

/* Return what a registration is valid for. */
static json_t *describe_purpose(const struct discovery *discovery, const char *redirect_uri)
{
	return json_pack("[O, s, s, s?]", discovery->issuer,
	                 json_opt_str(discovery->server, "token_endpoint"), redirect_uri,
	                 json_opt_str(discovery->options, "authMethod"));
}

json_t *registration_read_response(const struct discovery *discovery, const json_t *request,
                                   unsigned http_status, struct bytes_view body, int64_t now_ms)
{
	json_auto_t *response = http_status / 100 == 2 ? oauth_parse_document(body) : NULL;
	const char *id = json_opt_str(response, "client_id");
	const char *method = json_opt_str(response, METHOD);
	const double expires_s =
	    json_number_value(json_object_get(response, "client_secret_expires_at"));
	const json_t *redirect_uri = json_array_get(json_object_get(request, "redirect_uris"), 0);
	json_t *registration = NULL;

	if (id != NULL && id[0] != '\0')
		registration = json_pack(
		    "{s:o, s:o, s:s*, s:I, s:f}", "client",
		    new_client(id, json_opt_str(response, "client_secret"),
		               method != NULL ? method : choose_method(discovery)),
		    "purpose", describe_purpose(discovery, json_string_value(redirect_uri)),
		    "scope", json_opt_str(request, "scope"), "created_ms", (json_int_t)now_ms,
		    "expires_s", expires_s);
	return registration;
}

/* A grant ends with its client, so a new one gets at least half of the client's lifetime. */
bool registration_is_current(const json_t *registration, const struct discovery *discovery,
                             const char *redirect_uri, int64_t now_ms)
{
	const double created_ms = json_number_value(json_object_get(registration, "created_ms"));
	const double expires_ms =
	    json_number_value(json_object_get(registration, "expires_s")) * 1000;
	json_auto_t *purpose = describe_purpose(discovery, redirect_uri);
	const bool matches = json_equal(purpose, json_object_get(registration, "purpose")) == 1;

	return matches &&
	       (expires_ms <= created_ms || (double)now_ms < (created_ms + expires_ms) / 2);
}
