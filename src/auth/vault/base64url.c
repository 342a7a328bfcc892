#include "auth/vault/base64url.h"

#include <openssl/evp.h>

enum { GROUP_BYTES = 3, GROUP_DIGITS = 4 };

static uint8_t to_url_alphabet(uint8_t digit)
{
	if (digit == '+')
		return '-';
	return digit == '/' ? '_' : digit;
}

static uint8_t from_url_alphabet(uint8_t digit)
{
	if (digit == '-')
		return '+';
	return digit == '_' ? '/' : digit;
}

/* Encode one to three bytes, and return the number of digits. */
static size_t encode_group(const uint8_t *bytes, size_t len, uint8_t ret[GROUP_DIGITS + 1])
{
	(void)EVP_EncodeBlock(ret, bytes, (int)len);
	for (size_t i = 0; i <= len; i++)
		ret[i] = to_url_alphabet(ret[i]);
	return len + 1;
}

void base64url_encode(struct buf *out, const void *bytes, size_t len)
{
	uint8_t digits[GROUP_DIGITS + 1];

	for (size_t at = 0; at < len; at += GROUP_BYTES) {
		const size_t n = len - at < GROUP_BYTES ? len - at : GROUP_BYTES;

		buf_bytes(out, digits, encode_group((const uint8_t *)bytes + at, n, digits));
	}
}

enum status base64url_decode(struct bytes_view text, struct buf *out)
{
	for (size_t at = 0; at < text.len; at += GROUP_DIGITS) {
		const size_t n = text.len - at < GROUP_DIGITS ? text.len - at : GROUP_DIGITS;
		uint8_t digits[GROUP_DIGITS + 1] = "AAAA";
		uint8_t bytes[GROUP_BYTES] = {0};

		for (size_t i = 0; i < n; i++)
			digits[i] = from_url_alphabet(text.at[at + i]);
		/* OpenSSL tolerates padding, white space and stray bits; the round trip does not.
		 */
		if (n == 1 || EVP_DecodeBlock(bytes, digits, GROUP_DIGITS) != GROUP_BYTES ||
		    memcmp(digits, text.at + at, encode_group(bytes, n - 1, digits)) != 0)
			return ST_MALFORMED;
		buf_bytes(out, bytes, n - 1);
	}
	return buf_status(out);
}
