#include "mcp/forwarded.h"

#include <limits.h>
#include <string.h>

#include <openssl/evp.h>

enum { TAG_BYTES = 16, FIRST = 'f' }; /* the magic differs from all journal event types */

static void put_plain(struct buf *b, const struct forward *f)
{
	buf_u8(b, (uint8_t)f->type);
	buf_u64(b, f->from);
	buf_u64(b, f->to);
	buf_u8(b, (uint8_t)f->server.len);
	buf_bytes(b, f->server.at, f->server.len);
	buf_bytes(b, f->session, sizeof f->session);
	buf_u32(b, f->stream);
	buf_u32(b, f->claims);
	buf_u8(b, f->version);
	buf_u8(b, f->abilities);
	buf_u8(b, f->level);
	buf_u64(b, f->owner);
	buf_u64(b, f->since);
	buf_bytes(b, f->text.at, f->text.len);
}

static enum status read_plain(struct cursor *c, struct forward *f)
{
	const uint8_t *session;
	uint8_t type;
	uint8_t len;

	if (cursor_u8(c, &type) != ST_OK || type < FORWARD_REQUEST || type > FORWARD_MOVED ||
	    cursor_u64(c, &f->from) != ST_OK || cursor_u64(c, &f->to) != ST_OK ||
	    cursor_u8(c, &len) != ST_OK || cursor_bytes(c, len, &f->server.at) != ST_OK ||
	    cursor_bytes(c, sizeof f->session, &session) != ST_OK ||
	    cursor_u32(c, &f->stream) != ST_OK || cursor_u32(c, &f->claims) != ST_OK ||
	    cursor_u8(c, &f->version) != ST_OK || cursor_u8(c, &f->abilities) != ST_OK ||
	    cursor_u8(c, &f->level) != ST_OK || cursor_u64(c, &f->owner) != ST_OK ||
	    cursor_u64(c, &f->since) != ST_OK)
		return ST_MALFORMED;
	f->type = (enum forward_type)type;
	f->server.len = len;
	memcpy(f->session, session, sizeof f->session);
	f->text = (struct bytes_view){c->at, c->left};
	return ST_OK;
}

/* Encrypt text in place with AES-256-GCM. */
static bool encrypt(uint8_t *text, int len, const uint8_t *key, const uint8_t *nonce, uint8_t *tag)
{
	EVP_CIPHER_CTX *c = EVP_CIPHER_CTX_new();
	int n = 0;
	const bool good = c != NULL &&
	                  EVP_EncryptInit_ex(c, EVP_aes_256_gcm(), NULL, key, nonce) == 1 &&
	                  EVP_EncryptUpdate(c, text, &n, text, len) == 1 &&
	                  EVP_EncryptFinal_ex(c, text + n, &n) == 1 &&
	                  EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_GET_TAG, TAG_BYTES, tag) == 1;

	EVP_CIPHER_CTX_free(c);
	return good;
}

static bool decrypt(uint8_t *text, int len, const uint8_t *key, const uint8_t *nonce,
                    const uint8_t *tag)
{
	EVP_CIPHER_CTX *c = EVP_CIPHER_CTX_new();
	uint8_t wanted[TAG_BYTES];
	int n = 0;
	bool good;

	memcpy(wanted, tag, sizeof wanted);
	good = c != NULL && EVP_DecryptInit_ex(c, EVP_aes_256_gcm(), NULL, key, nonce) == 1 &&
	       EVP_DecryptUpdate(c, text, &n, text, len) == 1 &&
	       EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_SET_TAG, TAG_BYTES, wanted) == 1 &&
	       EVP_DecryptFinal_ex(c, text + n, &n) == 1;
	EVP_CIPHER_CTX_free(c);
	return good;
}

void forward_put(struct buf *b, const struct forward *f, const uint8_t key[FORWARD_KEY_BYTES],
                 const uint8_t nonce[FORWARD_NONCE_BYTES])
{
	uint8_t tag[TAG_BYTES] = {0};
	size_t begin;

	buf_u8(b, FIRST);
	buf_bytes(b, nonce, FORWARD_NONCE_BYTES);
	begin = b->len;
	put_plain(b, f);
	if (buf_status(b) != ST_OK)
		return;
	if (b->len - begin > INT_MAX ||
	    !encrypt(b->base + begin, (int)(b->len - begin), key, nonce, tag))
		b->st = ST_NOMEM;
	buf_bytes(b, tag, sizeof tag);
}

enum status forward_read(struct bytes_view bytes, const uint8_t key[FORWARD_KEY_BYTES],
                         struct buf *plain, struct forward *ret)
{
	struct cursor c = cursor_of(bytes.at, bytes.len);
	const uint8_t *nonce;
	const uint8_t *text;
	size_t len;
	uint8_t first;

	if (cursor_u8(&c, &first) != ST_OK || first != FIRST ||
	    cursor_bytes(&c, FORWARD_NONCE_BYTES, &nonce) != ST_OK || c.left < TAG_BYTES ||
	    c.left > INT_MAX)
		return ST_MALFORMED;
	len = c.left - TAG_BYTES;
	if (cursor_bytes(&c, len, &text) != ST_OK)
		return ST_MALFORMED;
	buf_reset(plain);
	buf_bytes(plain, text, len);
	if (buf_status(plain) != ST_OK)
		return ST_NOMEM;
	if (!decrypt(plain->base, (int)len, key, nonce, c.at))
		return ST_MALFORMED;
	c = cursor_of(plain->base, len);
	return read_plain(&c, ret);
}
