#include "lib/base/base64.h"

#include <sys/param.h>

#include <openssl/evp.h>

enum alphabet { STANDARD, URL_SAFE };

/* Text is converted in blocks on the stack, so that no copy of a key is left on the heap. */
enum { BLOCK_BYTES = 192, BLOCK_DIGITS = BLOCK_BYTES / 3 * 4 };

static void replace_digit(uint8_t *digits, size_t len, uint8_t from, uint8_t to)
{
	for (size_t i = 0; i < len; i++)
		digits[i] = digits[i] == from ? to : digits[i];
}

/* Encode up to BLOCK_BYTES bytes, and return the number of digits. */
static size_t encode_block(const uint8_t *bytes, size_t len, enum alphabet alphabet,
                           uint8_t ret[BLOCK_DIGITS + 1])
{
	const size_t padded = (size_t)EVP_EncodeBlock(ret, bytes, (int)len);

	if (alphabet == STANDARD)
		return padded;
	replace_digit(ret, padded, '+', '-');
	replace_digit(ret, padded, '/', '_');
	return (len * 4 + 2) / 3;
}

static void encode(struct buf *out, const uint8_t *bytes, size_t len, enum alphabet alphabet)
{
	uint8_t digits[BLOCK_DIGITS + 1];

	for (size_t at = 0; at < len; at += BLOCK_BYTES)
		buf_bytes(out, digits,
		          encode_block(bytes + at, MIN(len - at, BLOCK_BYTES), alphabet, digits));
}

static enum status decode(struct bytes_view text, struct buf *out, enum alphabet alphabet)
{
	for (size_t at = 0; at < text.len; at += BLOCK_DIGITS) {
		const size_t len = MIN(text.len - at, BLOCK_DIGITS);
		uint8_t digits[BLOCK_DIGITS + 1];
		uint8_t bytes[BLOCK_BYTES] = {0};
		size_t unpadded = len;

		while (at + len == text.len && unpadded > 0 && text.at[at + unpadded - 1] == '=')
			unpadded--;
		memset(digits, 'A', sizeof digits);
		memcpy(digits, text.at + at, unpadded);
		replace_digit(digits, unpadded, '-', '+');
		replace_digit(digits, unpadded, '_', '/');
		/* OpenSSL tolerates white space and stray bits; the round trip does not. */
		if (EVP_DecodeBlock(bytes, digits, (int)(len + 3) / 4 * 4) < 0 ||
		    encode_block(bytes, unpadded * 3 / 4, alphabet, digits) != len ||
		    memcmp(digits, text.at + at, len) != 0)
			return ST_MALFORMED;
		buf_bytes(out, bytes, unpadded * 3 / 4);
	}
	return buf_status(out);
}

void base64_encode(struct buf *out, const void *bytes, size_t len)
{
	encode(out, bytes, len, STANDARD);
}

enum status base64_decode(struct bytes_view text, struct buf *out)
{
	return decode(text, out, STANDARD);
}

void base64url_encode(struct buf *out, const void *bytes, size_t len)
{
	encode(out, bytes, len, URL_SAFE);
}

enum status base64url_decode(struct bytes_view text, struct buf *out)
{
	return decode(text, out, URL_SAFE);
}
