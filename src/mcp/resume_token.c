#include "mcp/resume_token.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "lib/base/buf.h"
#include "lib/base/text.h"

enum { MAC_BYTES = 16, MAC_HEX_LEN = 2 * MAC_BYTES };

/* On failure, returns false and sets ret to "", which is never accepted as a MAC. */
static bool compute_mac(const char *text, size_t len, uint64_t binding, const uint8_t *key,
                        char ret[MAC_HEX_LEN + 1])
{
	uint8_t hash[EVP_MAX_MD_SIZE] = {0};
	AUTO_BUF input = {0};
	bool ok;

	buf_init(&input, RESUME_TOKEN_TEXT_MAX + sizeof binding);
	buf_u64(&input, binding);
	buf_bytes(&input, text, len);
	ok = buf_status(&input) == ST_OK && HMAC(EVP_sha256(), key, RESUME_TOKEN_KEY_BYTES,
	                                         input.base, input.len, hash, NULL) != NULL;
	ret[0] = '\0';
	if (ok)
		hex_encode(hash, MAC_BYTES, ret);
	return ok;
}

/* The format is SESSION-STREAM-EVENT-INPUT_REQUEST.MAC. */
void resume_token_format(const struct resume_token *token, uint64_t binding,
                         const uint8_t key[RESUME_TOKEN_KEY_BYTES], char ret[RESUME_TOKEN_TEXT_MAX])
{
	char session[2 * RESUME_TOKEN_SESSION_BYTES + 1];
	char mac[MAC_HEX_LEN + 1];
	int len;

	hex_encode(token->session, RESUME_TOKEN_SESSION_BYTES, session);
	len = snprintf(ret, RESUME_TOKEN_TEXT_MAX, "%s-%" PRIu64 "-%" PRIu64 "-%" PRIu64, session,
	               token->stream, token->event, token->input_request);
	(void)compute_mac(ret, (size_t)len, binding, key, mac);
	(void)snprintf(ret + len, RESUME_TOKEN_TEXT_MAX - (size_t)len, ".%s", mac);
}

/* Parse the decimal number after the hyphen at *at and advance *at. Returns 0 without a hyphen. */
static uint64_t parse_next_number(const char **at)
{
	char *end;
	uint64_t number;

	if (**at != '-')
		return 0;
	number = strtoull(*at + 1, &end, 10);
	*at = end;
	return number;
}

bool resume_token_parse(const char *text, uint64_t binding,
                        const uint8_t key[RESUME_TOKEN_KEY_BYTES], struct resume_token *ret)
{
	const char *dot = strrchr(text, '.');
	char canonical[RESUME_TOKEN_TEXT_MAX];
	char mac[MAC_HEX_LEN + 1];
	struct resume_token token;
	const char *at;

	if (dot == NULL || strlen(text) >= RESUME_TOKEN_TEXT_MAX || strlen(dot + 1) != MAC_HEX_LEN)
		return false;
	if (!compute_mac(text, (size_t)(dot - text), binding, key, mac) ||
	    CRYPTO_memcmp(dot + 1, mac, MAC_HEX_LEN) != 0)
		return false;
	/* Whoever has a backup can sign any text. Its MAC alone is as long as a session ID. */
	for (size_t i = 0; i < RESUME_TOKEN_SESSION_BYTES; i++)
		token.session[i] =
		    (uint8_t)(hex_digit_value(text[2 * i]) * 16 + hex_digit_value(text[2 * i + 1]));
	at = text + (size_t)2 * RESUME_TOKEN_SESSION_BYTES;
	token.stream = parse_next_number(&at);
	token.event = parse_next_number(&at);
	token.input_request = parse_next_number(&at);
	resume_token_format(&token, binding, key, canonical);
	if (strcmp(text, canonical) != 0)
		return false;
	*ret = token;
	return true;
}
