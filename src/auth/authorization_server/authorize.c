#include "auth/authorization_server/authorize.h"

#include <stdio.h>
#include <strings.h>

#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/web/form.h"
#include "mcp/server_url.h"

static bool field_equals(struct http_text query, const char *name, const char *expected)
{
	char value[16];

	return form_field(query, name, value, sizeof value) == ST_OK &&
	       strcmp(value, expected) == 0;
}

/* A client with a single redirect URI may omit it (OAuth 2.1, 2.3.2). */
static bool select_redirect(struct http_text query, const json_t *client, char ret[CLIENT_URL_SIZE])
{
	const json_t *uris = json_object_get(client, "redirect_uris");
	const enum status st = form_field(query, "redirect_uri", ret, CLIENT_URL_SIZE);

	for (size_t i = 0; i < json_array_size(uris); i++) {
		const char *registered = json_string_value(json_array_get(uris, i));

		if (st == ST_NOT_FOUND && json_array_size(uris) == 1)
			(void)snprintf(ret, CLIENT_URL_SIZE, "%s", registered);
		if (redirect_matches(registered, ret))
			return true;
	}
	ret[0] = '\0';
	return false;
}

static bool read_challenge(struct http_text query, struct authorization *ret)
{
	static const char alphabet[] =
	    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

	return field_equals(query, "code_challenge_method", "S256") &&
	       form_field(query, "code_challenge", ret->code_challenge,
	                  sizeof ret->code_challenge) == ST_OK &&
	       strspn(ret->code_challenge, alphabet) == sizeof ret->code_challenge - 1;
}

bool authorization_read_resource(struct http_text form, const char *base_url,
                                 char ret[OAUTH_PATH_SIZE])
{
	const size_t origin = url_origin_length(base_url);
	const size_t base = strlen(base_url);
	char url[OAUTH_SETTING_MAX + OAUTH_PATH_SIZE];
	const enum status st = form_repeatable_field(form, "resource", url, sizeof url);
	struct bytes_view path;
	struct bytes_view resource;

	if (strncasecmp(url, base_url, origin) != 0 ||
	    strncmp(url + origin, base_url + origin, base - origin) != 0)
		return st == ST_NOT_FOUND;
	path = (struct bytes_view){(const uint8_t *)url + base, strlen(url) - base};
	path.len -= path.len > 0 && path.at[path.len - 1] == '/';
	resource = oauth_resource_of_path(path);
	(void)snprintf(ret, OAUTH_PATH_SIZE, "%.*s", (int)resource.len, (const char *)resource.at);
	return path.len == 0 ||
	       (path.len == resource.len && memcmp(path.at, resource.at, path.len) == 0);
}

struct authorization_error authorization_parse(struct http_text query, const json_t *client,
                                               const char *base_url, struct authorization *ret)
{
	struct authorization_error error = {"invalid_request", NULL};
	enum status st;

	memset(ret, 0, sizeof *ret);
	memcpy(ret->resource, OAUTH_RESOURCE_PATH, sizeof OAUTH_RESOURCE_PATH);
	(void)snprintf(ret->client_name, sizeof ret->client_name, "%s",
	               json_opt_str(client, "client_name"));
	st = form_field(query, "state", ret->state, sizeof ret->state);
	if (form_field(query, "client_id", ret->client_id, sizeof ret->client_id) != ST_OK ||
	    !select_redirect(query, client, ret->redirect_uri))
		error.description =
		    "redirect_uri is not registered for this client, or its host is "
		    "not in account_client_hosts";
	else if (st != ST_OK && st != ST_NOT_FOUND)
		error.description = "state is repeated, malformed or longer than 1535 bytes";
	else if (!field_equals(query, "response_type", "code"))
		error = (struct authorization_error){"unsupported_response_type",
		                                     "response_type must be code"};
	else if (!read_challenge(query, ret))
		error.description = "PKCE is required: send a code_challenge with the method S256";
	else if (!authorization_read_resource(query, base_url, ret->resource))
		error = (struct authorization_error){"invalid_target",
		                                     "resource must be one URL, account_url "
		                                     "followed by /mcp, /mcp/NAME or /sse: connect "
		                                     "the client to that URL"};
	else
		error.code = NULL;
	return error;
}

#define FIELD(name)                                                                           \
	{                                                                                     \
		offsetof(struct authorization, name), sizeof((struct authorization *)0)->name \
	}

/* The encoding consists of these strings, each with its NUL. */
static const struct {
	size_t offset;
	size_t size;
} fields[] = {FIELD(client_id), FIELD(client_name),    FIELD(redirect_uri),
              FIELD(state),     FIELD(code_challenge), FIELD(resource)};

void authorization_encode(struct buf *out, const struct authorization *request)
{
	for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
		const char *text = (const char *)request + fields[i].offset;

		buf_bytes(out, text, strlen(text) + 1);
	}
}

bool authorization_decode(struct bytes_view bytes, struct authorization *ret)
{
	memset(ret, 0, sizeof *ret);
	for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
		const size_t len = bytes.len == 0 ? 0 : strnlen((const char *)bytes.at, bytes.len);

		if (len == bytes.len || len >= fields[i].size)
			return false;
		memcpy((char *)ret + fields[i].offset, bytes.at, len);
		bytes = (struct bytes_view){bytes.at + len + 1, bytes.len - len - 1};
	}
	return bytes.len == 0;
}

void authorization_append_response(struct buf *url, const struct authorization *request,
                                   const char *base_url, const char *code,
                                   struct authorization_error error)
{
	buf_printf(url, "%s", request->redirect_uri);
	form_append_query(url, "code", code);
	form_append_query(url, "error", error.code);
	form_append_query(url, "error_description", error.description);
	form_append_query(url, "state", request->state[0] == '\0' ? NULL : request->state);
	form_append_query(url, "iss", base_url);
}
