/* Fuzz grants: the input is both a token endpoint's response and the value of a row. */
#include <assert.h>
#include <string.h>

#include "auth/upstream_oauth/grant.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_response(struct bytes_view body)
{
	json_t *grant = grant_new(&(struct grant_origin){
	    .token_endpoint = "https://as/token",
	    .client = {.client_id = "id", .secret = "secret", .method = OAUTH_SECRET_BASIC}});
	struct oauth_request request = {0};
	struct grant_row row = {.claim = 0};
	struct oauth_response response;

	(void)grant_encode_token_request(grant, json_object(), &request);
	response = oauth_response_read(&request, 200, body);
	assert(strstr(response.error.detail, "secret") == NULL &&
	       strchr(response.error.detail, '\n') == NULL);
	if (grant_set_tokens(grant, &response, 1000, &row)) {
		assert(strpbrk(grant_access_token(grant), "\r\n") == NULL);
		assert(1000 <= row.renew_ms && row.renew_ms <= row.expires_ms);
	} else {
		assert(grant_access_token(grant) == NULL);
	}
	(void)grant_encode_request(grant, GRANT_REFRESH, &request);
	oauth_request_close(&request);
	json_decref(response.tokens);
	json_decref(grant);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct grant_row row;
	struct buf value;

	check_response((struct bytes_view){data, size});
	if (!grant_row_decode((struct bytes_view){data, size}, &row))
		return 0;
	buf_init(&value, SIZE_MAX);
	grant_row_encode(&value, &row);
	assert(value.len <= size && memcmp(value.base, data, value.len) == 0);
	buf_close(&value);
	return 0;
}
