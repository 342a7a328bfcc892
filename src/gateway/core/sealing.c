#include "gateway/core/sealing.h"

#include <string.h>

#include "auth/vault/keyring.h"
#include "gateway/core/config.h"
#include "gateway/core/state.h"
#include "mcp/jsonrpc.h"
#include "replication/store/store.h"

static const char prefix[] = "{\"erlmcp/sealed\":\"";

static const struct keyring *keyring_of(const struct gateway *gw)
{
	return gw->config.keyring == NULL ? NULL : gw->config.keyring();
}

/* Append the members that follow the sealed one, and the closing brace. */
static void put_fallback(struct buf *out, struct bytes_view message)
{
	json_t *envelope = rpc_parse_envelope(message.at, message.len);
	const size_t start = out->len;
	struct rpc_message decoded;
	const char *reason;

	if (rpc_decode(envelope, &decoded, &reason) == ST_OK && decoded.kind == RPC_RESPONSE) {
		rpc_put_error(
		    out, decoded.id, RPC_INTERNAL_ERROR,
		    "the request completed, but this node cannot decrypt its response: see "
		    "secrets_key_file. Do not repeat it unless it is safe to run twice",
		    NULL);
		if (buf_status(out) == ST_OK)
			out->base[start] = ','; /* in place of the opening brace */
	} else {
		buf_u8(out, '}');
	}
	json_decref(envelope);
}

void message_seal(const struct gateway *gw, const struct session_id *session,
                  struct bytes_view message, struct buf *out)
{
	const struct keyring *keyring = keyring_of(gw);
	char id[SESSION_ID_STR_SIZE];
	enum status st = ST_OK;

	if (keyring == NULL) {
		buf_bytes(out, message.at, message.len);
		return;
	}
	session_id_format(session, id);
	buf_bytes(out, prefix, sizeof prefix - 1);
	for (size_t at = 0; st == ST_OK && at < message.len; at += KEYRING_PLAIN_MAX) {
		const size_t left = message.len - at;
		const struct bytes_view part = {
		    message.at + at, left < KEYRING_PLAIN_MAX ? left : KEYRING_PLAIN_MAX};

		st = keyring_seal(keyring, KEYRING_BINDING("message", id), part, out);
		buf_u8(out, '.'); /* after a failure, this ends a part that cannot be unsealed */
	}
	buf_u8(out, '"');
	put_fallback(out, message);
}

bool message_is_sealed(struct bytes_view stored)
{
	return stored.len >= sizeof prefix && memcmp(stored.at, prefix, sizeof prefix - 1) == 0;
}

bool message_unseal(const struct gateway *gw, const struct session_id *session,
                    struct bytes_view stored, struct buf *out)
{
	const uint8_t *end = stored.at + stored.len;
	const uint8_t *at = stored.at + sizeof prefix - 1;
	const uint8_t *quote = memchr(at, '"', (size_t)(end - at));
	const size_t start = out->len;
	char id[SESSION_ID_STR_SIZE];

	if (quote == NULL)
		return false;
	session_id_format(session, id);
	while (at < quote) {
		const uint8_t *dot = memchr(at, '.', (size_t)(quote - at));

		if (dot == NULL ||
		    keyring_unseal(keyring_of(gw), KEYRING_BINDING("message", id),
		                   (struct bytes_view){at, (size_t)(dot - at)}, out) != ST_OK)
			break;
		at = dot + 1;
	}
	if (at == quote)
		return true;
	out->len = start;
	if (end - quote > 2) {
		buf_u8(out, '{');
		buf_bytes(out, quote + 2, (size_t)(end - quote - 2));
	}
	return false;
}
