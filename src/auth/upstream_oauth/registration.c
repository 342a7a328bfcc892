#include "auth/upstream_oauth/registration.h"

#include <string.h>

#include "auth/upstream_oauth/discovery.h"

#define METHOD "token_endpoint_auth_method"

/* Servers disagree on how Basic credentials are encoded, so the body is preferred. Basic is the
 * default of RFC 8414, 2. */
static const char *choose_method(const struct discovery *discovery)
{
	static const char *const methods[] = {"client_secret_post", "client_secret_basic", "none"};

	for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++) {
		if (discovery_server_lists(discovery, METHOD "s_supported", methods[i]))
			return methods[i];
	}
	return "client_secret_basic";
}

static json_t *new_client(const char *id, const char *secret, const char *method)
{
	if (secret == NULL || secret[0] == '\0' || strcmp(method, "none") == 0)
		return json_pack("{s:s, s:s}", "client_id", id, METHOD, "none");
	return json_pack("{s:s, s:s, s:s}", "client_id", id, METHOD, method, "client_secret",
	                 secret);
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
	                 strncmp(redirect_uri, "https:", strlen("https:")) == 0 ? "web" : "native",
	                 "redirect_uris", redirect_uri, "grant_types", "authorization_code",
	                 "refresh_token", "response_types", "code", METHOD, method, "scope", scope);
}

json_t *registration_document(const char *client_id, const char *redirect_uri)
{
	return describe_gateway(client_id, redirect_uri, "none", NULL);
}

json_t *registration_request(const struct discovery *discovery, const char *redirect_uri,
                             const char *scope)
{
	json_t *request = describe_gateway(NULL, redirect_uri, choose_method(discovery), scope);

	if (json_object_get(discovery->server, "grant_types_supported") != NULL &&
	    !discovery_server_lists(discovery, "grant_types_supported", "refresh_token"))
		(void)json_array_remove(json_object_get(request, "grant_types"), 1);
	return request;
}

json_t *registration_read_response(const struct discovery *discovery, unsigned http_status,
                                   struct bytes_view body)
{
	json_t *response =
	    http_status / 100 != 2 || body.len == 0 || body.len > DISCOVERY_DOCUMENT_MAX
	        ? NULL
	        : json_loadb((const char *)body.at, body.len, 0, NULL);
	const char *id = json_string_value(json_object_get(response, "client_id"));
	const char *method = json_string_value(json_object_get(response, METHOD));
	json_t *client = NULL;

	if (id != NULL && id[0] != '\0')
		client =
		    new_client(id, json_string_value(json_object_get(response, "client_secret")),
		               method != NULL ? method : choose_method(discovery));
	json_decref(response);
	return client;
}
