#include "mcp/forwarded.h"

#include <limits.h>
#include <string.h>

#include <openssl/evp.h>

enum { TAG_BYTES = 16, MAGIC_BYTE = 'f' }; /* the magic differs from all journal event types */

static void encode_plaintext(struct buf *b, const struct forwarded_message *f)
{
	buf_u8(b, (uint8_t)f->type);
	buf_u64(b, f->from);
	buf_u64(b, f->to);
	buf_u8(b, (uint8_t)f->upstream.len);
	buf_bytes(b, f->upstream.at, f->upstream.len);
	buf_bytes(b, f->session, sizeof f->session);
	buf_u32(b, f->stream);
	buf_u32(b, f->claims);
	buf_u8(b, f->version);
	buf_u8(b, f->capabilities);
	buf_u8(b, f->log_level);
	buf_u64(b, f->principal);
	buf_u64(b, f->revision);
	buf_bytes(b, f->payload.at, f->payload.len);
}

static enum status decode_plaintext(struct cursor *c, struct forwarded_message *f)
{
	const uint8_t *session;
	uint8_t type;
	uint8_t len;

	if (cursor_u8(c, &type) != ST_OK || type < FORWARD_REQUEST || type > FORWARD_MOVED ||
	    cursor_u64(c, &f->from) != ST_OK || cursor_u64(c, &f->to) != ST_OK ||
	    cursor_u8(c, &len) != ST_OK || cursor_bytes(c, len, &f->upstream.at) != ST_OK ||
	    cursor_bytes(c, sizeof f->session, &session) != ST_OK ||
	    cursor_u32(c, &f->stream) != ST_OK || cursor_u32(c, &f->claims) != ST_OK ||
	    cursor_u8(c, &f->version) != ST_OK || cursor_u8(c, &f->capabilities) != ST_OK ||
	    cursor_u8(c, &f->log_level) != ST_OK || cursor_u64(c, &f->principal) != ST_OK ||
	    cursor_u64(c, &f->revision) != ST_OK)
		return ST_MALFORMED;
	f->type = (enum forward_type)type;
	f->upstream.len = len;
	memcpy(f->session, session, sizeof f->session);
	f->payload = (struct bytes_view){c->at, c->left};
	return ST_OK;
}

/* Encrypt text in place with AES-256-GCM. */
static bool encrypt(uint8_t *text, int len, const uint8_t *key, const uint8_t *nonce, uint8_t *tag)
{
	EVP_CIPHER_CTX *c = EVP_CIPHER_CTX_new();
	int n = 0;
	const bool ok = c != NULL &&
	                EVP_EncryptInit_ex(c, EVP_aes_256_gcm(), NULL, key, nonce) == 1 &&
	                EVP_EncryptUpdate(c, text, &n, text, len) == 1 &&
	                EVP_EncryptFinal_ex(c, text + n, &n) == 1 &&
	                EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_GET_TAG, TAG_BYTES, tag) == 1;

	EVP_CIPHER_CTX_free(c);
	return ok;
}

static bool decrypt(uint8_t *text, int len, const uint8_t *key, const uint8_t *nonce,
                    const uint8_t *tag)
{
	EVP_CIPHER_CTX *c = EVP_CIPHER_CTX_new();
	uint8_t expected_tag[TAG_BYTES];
	int n = 0;
	bool ok;

	memcpy(expected_tag, tag, sizeof expected_tag);
	ok = c != NULL && EVP_DecryptInit_ex(c, EVP_aes_256_gcm(), NULL, key, nonce) == 1 &&
	     EVP_DecryptUpdate(c, text, &n, text, len) == 1 &&
	     EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_SET_TAG, TAG_BYTES, expected_tag) == 1 &&
	     EVP_DecryptFinal_ex(c, text + n, &n) == 1;
	EVP_CIPHER_CTX_free(c);
	return ok;
}

void forwarded_message_encode(struct buf *b, const struct forwarded_message *f,
                              const uint8_t key[FORWARD_KEY_BYTES],
                              const uint8_t nonce[FORWARD_NONCE_BYTES])
{
	uint8_t tag[TAG_BYTES] = {0};
	size_t begin;

	buf_u8(b, MAGIC_BYTE);
	buf_bytes(b, nonce, FORWARD_NONCE_BYTES);
	begin = b->len;
	encode_plaintext(b, f);
	if (buf_status(b) != ST_OK)
		return;
	if (b->len - begin > INT_MAX ||
	    !encrypt(b->base + begin, (int)(b->len - begin), key, nonce, tag))
		b->st = ST_NOMEM;
	buf_bytes(b, tag, sizeof tag);
}

enum status forwarded_message_decode(struct bytes_view bytes, const uint8_t key[FORWARD_KEY_BYTES],
                                     struct buf *plaintext, struct forwarded_message *ret)
{
	struct cursor c = cursor_of(bytes.at, bytes.len);
	const uint8_t *nonce;
	const uint8_t *text;
	size_t len;
	uint8_t magic;

	if (cursor_u8(&c, &magic) != ST_OK || magic != MAGIC_BYTE ||
	    cursor_bytes(&c, FORWARD_NONCE_BYTES, &nonce) != ST_OK || c.left < TAG_BYTES ||
	    c.left > INT_MAX)
		return ST_MALFORMED;
	len = c.left - TAG_BYTES;
	if (cursor_bytes(&c, len, &text) != ST_OK)
		return ST_MALFORMED;
	buf_reset(plaintext);
	buf_bytes(plaintext, text, len);
	if (buf_status(plaintext) != ST_OK)
		return ST_NOMEM;
	if (!decrypt(plaintext->base, (int)len, key, nonce, c.at))
		return ST_MALFORMED;
	c = cursor_of(plaintext->base, len);
	return decode_plaintext(&c, ret);
}
