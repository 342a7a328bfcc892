/* Fuzz the anonymous input of the authorization server: a client's metadata, and after the first
 * newline the query of an authorization request. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "auth/authorization_server/authorize.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char hosts[] = "app.example,*.example.org";
static const char base_url[] = "https://mcp.example/team";

static void check_request(struct http_text query, const json_t *client)
{
	struct authorization request;
	struct authorization decoded;
	const struct authorization_error error =
	    authorization_parse(query, client, base_url, &request);
	struct buf text;

	if (request.redirect_uri[0] == '\0') {
		assert(error.code != NULL);
		return;
	}
	assert(redirect_is_allowed(request.redirect_uri, hosts));
	buf_init(&text, SIZE_MAX);
	authorization_encode(&text, &request);
	assert(authorization_decode(buf_view(&text), &decoded));
	assert(strcmp(decoded.state, request.state) == 0 &&
	       strcmp(decoded.resource, request.resource) == 0);
	buf_reset(&text);
	authorization_append_response(&text, &request, base_url, NULL, error);
	assert(strpbrk(buf_text(&text), " \r\n#\\") == NULL);
	buf_close(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = strndup(size == 0 ? "" : (const char *)data, size);
	const size_t line = strcspn(text, "\n");
	const char *query = text + line + (text[line] == '\n');
	const struct bytes_view metadata = {(const uint8_t *)text, line};
	struct authorization decoded;
	struct buf response;
	const char *cause;
	json_t *parsed;
	json_t *client;

	(void)authorization_decode((struct bytes_view){data, size}, &decoded);
	(void)client_url_is_allowed(text, hosts);
	json_decref(client_of_id(text, hosts));
	parsed = client_parse_json(metadata);
	json_decref(client_of_document(parsed, "https://app.example/client", hosts, &cause));
	json_decref(parsed);

	buf_init(&response, SIZE_MAX);
	(void)client_register(metadata, hosts, &response, &cause);
	parsed = json_loads(buf_text(&response), JSON_REJECT_DUPLICATES, NULL);
	assert(parsed != NULL);
	if (cause == NULL) {
		client =
		    client_of_id(json_string_value(json_object_get(parsed, "client_id")), hosts);
		assert(json_equal(json_object_get(client, "redirect_uris"),
		                  json_object_get(parsed, "redirect_uris")));
		check_request((struct http_text){query, strlen(query)}, client);
		json_decref(client);
	}
	json_decref(parsed);
	buf_close(&response);
	free(text);
	return 0;
}
