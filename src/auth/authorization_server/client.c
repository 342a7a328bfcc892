#include "auth/authorization_server/client.h"

#include <stdlib.h>

#include "auth/authorization_server/redirect.h"
#include "lib/base/base64.h"
#include "lib/base/json_text.h"

static const char id_prefix[] = "dcr_";
static const char no_redirect[] =
    "redirect_uris must include an http URL on loopback, or an https URL on a host that the "
    "operator has listed in account_client_hosts. The first 16 count, with up to 511 bytes each";

json_t *client_parse_json(struct bytes_view text)
{
	size_t containers = 0;

	if (text.len == 0 || text.len > CLIENT_METADATA_MAX)
		return NULL;
	/* Keep jansson's recursion shallow. Real documents have about ten containers. */
	for (size_t i = 0; i < text.len; i++)
		containers += text.at[i] == '[' || text.at[i] == '{';
	return containers > 128
	           ? NULL
	           : json_loadb((const char *)text.at, text.len, JSON_REJECT_DUPLICATES, NULL);
}

/* Returns NULL if no redirect URI is allowed. */
static json_t *client_of_metadata(const json_t *metadata, const char *hosts)
{
	const json_t *listed = json_object_get(metadata, "redirect_uris");
	const char *name = json_get_str(metadata, "client_name");
	json_t *uris = json_array();
	size_t len;

	for (size_t i = 0; i < json_array_size(listed) && i < CLIENT_REDIRECTS_MAX; i++) {
		json_t *uri = json_array_get(listed, i);

		if (json_is_string(uri) && redirect_is_allowed(json_string_value(uri), hosts))
			(void)json_array_append(uris, uri);
	}
	if (json_array_size(uris) == 0) {
		json_decref(uris);
		return NULL;
	}
	if (name[0] == '\0')
		name = "Unnamed client";
	len = strnlen(name, CLIENT_NAME_MAX);
	while (((unsigned char)name[len] & 0xc0) == 0x80) /* inside a UTF-8 sequence */
		len--;
	return json_pack("{s:s%,s:o}", "client_name", name, len, "redirect_uris", uris);
}

/* Append the members of the response. Returns a description of the failure, or NULL. */
static const char *append_registration(struct buf *out, const json_t *client)
{
	char *text = json_dumps(client, JSON_COMPACT);
	AUTO_BUF client_id = buf_with_limit(CLIENT_ID_SIZE - 1);
	bool fits;

	buf_printf(&client_id, "%s", id_prefix);
	if (text != NULL)
		base64url_encode(&client_id, text, strlen(text));
	fits = text != NULL && buf_text(&client_id) != NULL;
	if (fits)
		buf_printf(out,
		           "{\"client_id\":\"%s\",\"token_endpoint_auth_method\":\"none\","
		           "\"grant_types\":[\"authorization_code\",\"refresh_token\"],"
		           "\"response_types\":[\"code\"],%s\n",
		           buf_text(&client_id), text + 1);
	free(text);
	return fits ? NULL : "client_name and redirect_uris together exceed about 700 bytes";
}

unsigned client_register(struct bytes_view body, const char *hosts, struct buf *out,
                         const char **ret_cause)
{
	json_auto_t *metadata = client_parse_json(body);
	json_auto_t *client = client_of_metadata(metadata, hosts);

	if (!json_is_object(metadata))
		*ret_cause = "the body must be a JSON object without duplicate members";
	else
		*ret_cause = client == NULL ? no_redirect : append_registration(out, client);
	if (*ret_cause != NULL)
		buf_printf(out, "{\"error\":\"%s\",\"error_description\":\"%s\"}\n",
		           *ret_cause == no_redirect ? "invalid_redirect_uri"
		                                     : "invalid_client_metadata",
		           *ret_cause);
	return *ret_cause == NULL ? 201 : 400;
}

json_t *client_of_id(const char *client_id, const char *hosts)
{
	const size_t skip = sizeof id_prefix - 1;
	json_auto_t *metadata = NULL;
	AUTO_BUF text = buf_with_limit(CLIENT_ID_SIZE);

	if (strncmp(client_id, id_prefix, skip) == 0 &&
	    base64url_decode(
	        (struct bytes_view){(const uint8_t *)client_id + skip, strlen(client_id) - skip},
	        &text) == ST_OK)
		metadata = client_parse_json(buf_view(&text));
	return client_of_metadata(metadata, hosts);
}

/* A client that prefers a private key may list further methods that it can fall back to. */
static bool can_be_public(const json_t *document)
{
	const json_t *methods = json_object_get(document, "token_endpoint_auth_methods_supported");
	const char *method = json_get_str(document, "token_endpoint_auth_method");

	return json_has_str(methods, "none") || method[0] == '\0' || strcmp(method, "none") == 0;
}

json_t *client_of_document(const json_t *document, const char *client_id, const char *hosts,
                           const char **ret_cause)
{
	json_t *client = NULL;

	if (!json_is_object(document)) {
		*ret_cause = "the client's metadata document is not a JSON object";
	} else if (strcmp(json_get_str(document, "client_id"), client_id) != 0) {
		*ret_cause = "the client_id in the client's metadata document differs from its URL";
	} else if (json_object_get(document, "client_secret") != NULL || !can_be_public(document)) {
		*ret_cause = "the client must support the token_endpoint_auth_method none";
	} else {
		client = client_of_metadata(document, hosts);
		*ret_cause = client == NULL ? no_redirect : NULL;
	}
	return client;
}
