#include "channel/wire.h"

#include <string.h>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "lib/base/cursor.h"

enum { HEADER_SIZE = 4, SESSION_ID_SIZE = 16, LABEL_SIZE = 16 /* including the NUL */ };

enum status client_frame_length(const uint8_t *bytes, size_t len, size_t max, size_t *ret)
{
	struct cursor c = cursor_of(bytes, len);
	uint32_t body_len;

	if (cursor_u32(&c, &body_len) != ST_OK)
		return ST_AGAIN;
	if (body_len > max)
		return ST_LIMIT;
	if (c.left < body_len)
		return ST_AGAIN;
	*ret = HEADER_SIZE + (size_t)body_len;
	return ST_OK;
}

static enum status decode_text(struct cursor *c, struct client_frame *f)
{
	uint16_t len;

	if (cursor_u16(c, &len) != ST_OK || cursor_bytes(c, len, &f->bytes) != ST_OK ||
	    c->left != 0)
		return ST_MALFORMED;
	f->len = len;
	return ST_OK;
}

static enum status decode_handshake(struct cursor *c, struct client_frame *f)
{
	switch (f->type) {
	case CLIENT_HELLO:
		if (cursor_u8(c, &f->version) != ST_OK ||
		    cursor_bytes(c, CLIENT_NONCE_SIZE, &f->nonce) != ST_OK)
			return ST_MALFORMED;
		return decode_text(c, f);
	case CLIENT_PROVE:
		if (cursor_bytes(c, CLIENT_NONCE_SIZE, &f->nonce) != ST_OK ||
		    cursor_bytes(c, CLIENT_PROOF_SIZE, &f->proof) != ST_OK || c->left != 0)
			return ST_MALFORMED;
		return ST_OK;
	case CLIENT_WELCOME:
		if (cursor_bytes(c, CLIENT_PROOF_SIZE, &f->proof) != ST_OK || c->left != 0)
			return ST_MALFORMED;
		return ST_OK;
	default:
		return decode_text(c, f);
	}
}

static enum status decode_tagged_frame(struct cursor *c, struct client_frame *f)
{
	if (cursor_u64(c, &f->tag) != ST_OK)
		return ST_MALFORMED;
	if (f->type == CLIENT_READ && cursor_bytes(c, SESSION_ID_SIZE, &f->session_id) != ST_OK)
		return ST_MALFORMED;
	if (f->type == CLIENT_DONE && cursor_u8(c, &f->outcome) != ST_OK)
		return ST_MALFORMED;
	f->bytes = c->at;
	f->len = c->left;
	return ST_OK;
}

enum status client_frame_decode(const uint8_t *bytes, size_t len, struct client_frame *ret)
{
	struct cursor c = cursor_of(bytes, len);
	struct client_frame f;
	enum status st;
	uint32_t body_len;
	uint8_t type;

	memset(&f, 0, sizeof f);
	if (cursor_u32(&c, &body_len) != ST_OK || body_len != c.left ||
	    cursor_u8(&c, &type) != ST_OK)
		return ST_MALFORMED;
	f.type = (enum client_frame_type)type;
	if (type >= CLIENT_HELLO && type <= CLIENT_REFUSED)
		st = decode_handshake(&c, &f);
	else if (type == CLIENT_WRITE || type == CLIENT_READ || type == CLIENT_DONE)
		st = decode_tagged_frame(&c, &f);
	else
		return ST_UNSUPPORTED;
	if (st == ST_OK)
		*ret = f;
	return st;
}

static size_t frame_body_size(const struct client_frame *f)
{
	switch (f->type) {
	case CLIENT_HELLO:
		return 1 + 1 + CLIENT_NONCE_SIZE + 2 + f->len;
	case CLIENT_PROVE:
		return 1 + CLIENT_NONCE_SIZE + CLIENT_PROOF_SIZE;
	case CLIENT_WELCOME:
		return 1 + CLIENT_PROOF_SIZE;
	case CLIENT_REFUSED:
		return 1 + 2 + f->len;
	case CLIENT_READ:
		return 1 + 8 + SESSION_ID_SIZE + f->len;
	case CLIENT_DONE:
		return 1 + 8 + 1 + f->len;
	case CLIENT_WRITE:
		break;
	}
	return 1 + 8 + f->len;
}

void client_frame_encode(struct buf *b, const struct client_frame *f)
{
	buf_u32(b, (uint32_t)frame_body_size(f));
	buf_u8(b, (uint8_t)f->type);
	if (f->type >= CLIENT_WRITE)
		buf_u64(b, f->tag);
	if (f->type == CLIENT_HELLO)
		buf_u8(b, f->version);
	if (f->type == CLIENT_HELLO || f->type == CLIENT_PROVE)
		buf_bytes(b, f->nonce, CLIENT_NONCE_SIZE);
	if (f->type == CLIENT_PROVE || f->type == CLIENT_WELCOME)
		buf_bytes(b, f->proof, CLIENT_PROOF_SIZE);
	if (f->type == CLIENT_READ)
		buf_bytes(b, f->session_id, SESSION_ID_SIZE);
	if (f->type == CLIENT_DONE)
		buf_u8(b, f->outcome);
	if (f->type == CLIENT_HELLO || f->type == CLIENT_REFUSED)
		buf_u16(b, (uint16_t)f->len);
	buf_bytes(b, f->bytes, f->len);
}

enum status client_proof_compute(const char *cookie, bool is_server, const uint8_t *peer_nonce,
                                 const uint8_t *own_nonce, uint8_t ret[CLIENT_PROOF_SIZE])
{
	static const char server_label[LABEL_SIZE] = "erlmcp server 1";
	static const char client_label[LABEL_SIZE] = "erlmcp client 1";
	uint8_t text[LABEL_SIZE + 2 * CLIENT_NONCE_SIZE];
	unsigned char digest[EVP_MAX_MD_SIZE];
	unsigned len;

	memcpy(text, is_server ? server_label : client_label, LABEL_SIZE);
	memcpy(text + LABEL_SIZE, peer_nonce, CLIENT_NONCE_SIZE);
	memcpy(text + LABEL_SIZE + CLIENT_NONCE_SIZE, own_nonce, CLIENT_NONCE_SIZE);
	if (HMAC(EVP_sha256(), cookie, (int)strlen(cookie), text, sizeof text, digest, &len) ==
	        NULL ||
	    len != CLIENT_PROOF_SIZE)
		return ST_IO;
	memcpy(ret, digest, CLIENT_PROOF_SIZE);
	return ST_OK;
}

bool client_proof_equal(const uint8_t *a, const uint8_t *b)
{
	return CRYPTO_memcmp(a, b, CLIENT_PROOF_SIZE) == 0;
}

const char *client_outcome_text(unsigned outcome)
{
	static const char *const texts[] = {
#define CLIENT_OUTCOME_TEXT(name, value, text) [CLIENT_##name] = (text),
	    CLIENT_OUTCOME_MAP(CLIENT_OUTCOME_TEXT)
#undef CLIENT_OUTCOME_TEXT
	};

	return outcome < sizeof texts / sizeof texts[0] ? texts[outcome] : "unknown outcome";
}
