/* Fuzz the OAuth resource server. The input has five lines: a response of the identity provider,
 * the header, claims and signature of a token, and a request path. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <cjose/cjose.h>

#include "auth/identity/user.h"
#include "auth/resource_server/key_refresh.h"
#include "auth/resource_server/resource.h"
#include "lines.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct resource_server_settings settings = {.issuer = "https://idp",
                                                         .resource = "https://gw/a/mcp",
                                                         .algorithms =
                                                             "RS256,PS256,ES256,ES384,ES512",
                                                         .user_claim = "email",
                                                         .groups_claim = "realm_access.roles",
                                                         .required_scopes = "mcp"};

/* The same body answers every request, after valid metadata if discovered is set. */
static void refresh_keys(struct key_refresh *r, struct bytes_view body, bool discovered)
{
	static const uint8_t metadata[] = "{\"issuer\":\"https://idp\",\"jwks_uri\":\"https://k\"}";
	const int64_t now_us = discovered ? KEY_REFRESH_RETRY_US : 0;
	int64_t timeout_ms;
	const char *url;

	while ((url = key_refresh_poll(r, now_us, &timeout_ms)) != NULL) {
		struct key_response response = {.code = 200, .location = "", .body = body};

		assert(oauth_url_is_secure(url));
		if (discovered && r->state == REFRESH_DISCOVERING)
			response.body = (struct bytes_view){metadata, sizeof metadata - 1};
		key_refresh_on_response(r, &response);
	}
}

static void check_token(const struct jwks *keys, struct bytes_view text, struct bytes_view path)
{
	struct oauth_token token;
	const char *reason;

	if (oauth_token_validate(&settings, keys, text, 1000, &token, &reason) != ST_OK) {
		assert(strpbrk(reason, "\"\\") == NULL);
		return;
	}
	assert(user_name_is_valid(user_identity_decode(token.identity).user));
	(void)oauth_audience_matches(&settings, &token, oauth_resource_of_path(path));
	(void)oauth_has_required_scopes(&settings, &token);
	oauth_token_close(&token);
}

static void check_metadata(struct bytes_view path)
{
	struct bytes_view resource;
	json_t *metadata;
	struct buf b;

	if (!oauth_resource_of_metadata_path(&settings, path, &resource))
		resource = oauth_resource_of_path(path);
	buf_init(&b, SIZE_MAX);
	oauth_append_metadata(&b, &settings, resource);
	metadata = json_loads(buf_text(&b), JSON_REJECT_DUPLICATES, NULL);
	assert(json_object_size(metadata) == 5);
	json_decref(metadata);
	buf_close(&b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct bytes_view input = {data, size};
	const struct bytes_view body = next_line(&input);
	struct key_refresh r;
	struct buf token;

	key_refresh_init(&r, &settings);
	(void)key_refresh_restore(&r, body);
	refresh_keys(&r, body, false);
	refresh_keys(&r, body, true);
	buf_init(&token, SIZE_MAX);
	for (int i = 0; i < 2; i++) {
		const struct bytes_view json = next_line(&input);
		char *encoded;
		size_t len;

		if (json.len > 0 &&
		    cjose_base64url_encode(json.at, json.len, &encoded, &len, NULL)) {
			buf_printf(&token, "%.*s.", (int)len, encoded);
			free(encoded);
		}
	}
	{
		const struct bytes_view signature = next_line(&input);

		buf_bytes(&token, signature.at, signature.len);
	}
	check_token(r.keys, buf_view(&token), input);
	check_metadata(input);
	buf_close(&token);
	key_refresh_close(&r);
	return 0;
}
