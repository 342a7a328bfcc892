/* Fuzz the token endpoint. The input is a request body, a bearer token and a row of logins_table.
 */
#include <assert.h>
#include <string.h>

#include "auth/authorization_server/token_form.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_token(const char *text, size_t len)
{
	char formatted[LOGIN_TOKEN_SIZE];
	struct login_token token;

	if (!login_token_parse(text, len, &token))
		return;
	login_token_format(&token, formatted);
	assert(strlen(formatted) == len && memcmp(formatted, text, len) == 0);
}

static void check_row(const struct table_row *row)
{
	struct login login;
	struct buf encoded;

	if (!login_decode(row->value, &login))
		return;
	buf_init(&encoded, SIZE_MAX);
	login_encode(&login, &encoded);
	assert(encoded.len == row->value.len &&
	       memcmp(encoded.base, row->value.at, encoded.len) == 0);
	buf_close(&encoded);
	json_decref(login_describe(row, login.user));
}

static void check_request(struct http_text body, bool revoke, const struct table_row *row)
{
	static const uint64_t random[EXCHANGE_RANDOM_WORDS];
	static struct token_form form;
	struct exchange exchange;

	if (token_form_parse(body, revoke, "https://gw/a", &form).code != NULL)
		return;
	assert(revoke || form.request.token.kind != LOGIN_ACCESS_TOKEN);
	exchange_init(&exchange, &form.request, random, 0);
	(void)exchange_read(&exchange);
	(void)exchange_on_row(&exchange, ST_OK, row, NULL, 0);
	assert(exchange.outcome == OUTCOME_INVALID_GRANT);
	json_decref(token_response_body(token_error_of(&exchange), revoke, &exchange, 0));
	exchange_close(&exchange);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct table_row row = {{(const uint8_t *)"id", 2}, {data, size}, 1, 0};
	const struct http_text text = {(const char *)data, size};

	check_token(text.at, text.len);
	check_row(&row);
	check_request(text, false, &row);
	check_request(text, true, &row);
	return 0;
}
