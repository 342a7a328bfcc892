#include "mcp/resume_token.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "base/buf.h"

enum { SEAL_BYTES = 16, SEAL_TEXT = 2 * SEAL_BYTES };

static void put_hex(const uint8_t *bytes, size_t n, char *ret)
{
	for (size_t i = 0; i < n; i++)
		(void)snprintf(ret + 2 * i, 3, "%02x", bytes[i]);
}

static void seal(const char *text, size_t len, uint64_t binding, const uint8_t *key,
                 char ret[SEAL_TEXT + 1])
{
	uint8_t hash[EVP_MAX_MD_SIZE] = {0};
	struct buf all;

	buf_init(&all, PLACE_TEXT_MAX + sizeof binding);
	buf_u64(&all, binding);
	buf_bytes(&all, text, len);
	if (buf_status(&all) == ST_OK)
		(void)HMAC(EVP_sha256(), key, PLACE_KEY_BYTES, all.base, all.len, hash, NULL);
	buf_close(&all);
	put_hex(hash, SEAL_BYTES, ret);
}

/* The format is SESSION-STREAM-EVENT-INPUT_REQUEST.MAC. */
void place_text(const struct place *p, uint64_t binding, const uint8_t key[PLACE_KEY_BYTES],
                char ret[PLACE_TEXT_MAX])
{
	char home[2 * PLACE_HOME_BYTES + 1];
	char sealed[SEAL_TEXT + 1];
	int len;

	put_hex(p->home, PLACE_HOME_BYTES, home);
	len = snprintf(ret, PLACE_TEXT_MAX, "%s-%" PRIu64 "-%" PRIu64 "-%" PRIu64, home, p->stream,
	               p->event, p->question);
	seal(ret, (size_t)len, binding, key, sealed);
	(void)snprintf(ret + len, PLACE_TEXT_MAX - (size_t)len, ".%s", sealed);
}

static unsigned digit(char c)
{
	return (unsigned)(c <= '9' ? c - '0' : c - 'a' + 10);
}

/* Skip the hyphen at *at, parse the decimal number after it and advance *at. */
static uint64_t number(const char **at)
{
	char *end;
	const uint64_t v = strtoull(*at + 1, &end, 10);

	*at = end;
	return v;
}

bool place_parse(const char *text, uint64_t binding, const uint8_t key[PLACE_KEY_BYTES],
                 struct place *ret)
{
	const char *dot = strrchr(text, '.');
	char sealed[SEAL_TEXT + 1];
	struct place p;

	if (dot == NULL || strlen(text) >= PLACE_TEXT_MAX || strlen(dot + 1) != SEAL_TEXT)
		return false;
	seal(text, (size_t)(dot - text), binding, key, sealed);
	if (CRYPTO_memcmp(dot + 1, sealed, SEAL_TEXT) != 0)
		return false;
	/* A valid MAC proves that a node wrote the text, so it needs no further validation. */
	for (size_t i = 0; i < PLACE_HOME_BYTES; i++)
		p.home[i] = (uint8_t)(digit(text[2 * i]) << 4 | digit(text[2 * i + 1]));
	text += (size_t)2 * PLACE_HOME_BYTES;
	p.stream = number(&text);
	p.event = number(&text);
	p.question = number(&text);
	*ret = p;
	return true;
}
