/* Fuzz grants: the input is both a token endpoint's response and the value of a row. */
#include <assert.h>
#include <string.h>

#include "auth/upstream_oauth/grant.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_response(struct bytes_view body)
{
	json_t *grant = grant_new(&(struct grant_origin){
	    .token_endpoint = "https://as/token", .client_id = "id", .client_secret = "secret"});
	struct grant_row row = {.claim = 0};
	struct buf headers;
	struct buf form;

	buf_init(&headers, SIZE_MAX);
	buf_init(&form, SIZE_MAX);
	if (grant_apply_response(grant, 200, body, 1000, &row) == GRANT_ISSUED) {
		assert(strpbrk(grant_access_token(grant), "\r\n") == NULL);
		assert(1000 <= row.renew_ms && row.renew_ms <= row.expires_ms);
	} else {
		assert(grant_access_token(grant) == NULL);
	}
	(void)grant_encode_request(grant, GRANT_REFRESH, &headers, &form);
	buf_close(&headers);
	buf_close(&form);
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
