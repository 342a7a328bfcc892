#include "gateway/core/sealing.h"

#include <string.h>

#include "auth/vault/keyring.h"
#include "gateway/core/config.h"
#include "gateway/core/state.h"
#include "mcp/jsonrpc.h"
#include "replication/store/store.h"

enum { BINARY_MARKER = 0xff }; /* starts no UTF-8 text */

static const char prefix[] = "{\"erlmcp/sealed\":\"";

static struct sealing_keys keys_of(const struct gateway *gw)
{
	return gw->config.sealing_keys == NULL ? (struct sealing_keys){.required = false}
	                                       : gw->config.sealing_keys();
}

bool sealing_is_required(const struct gateway *gw)
{
	return keys_of(gw).required;
}

bool sealing_is_available(const struct gateway *gw)
{
	const struct sealing_keys keys = keys_of(gw);

	return !keys.required || keys.usable;
}

const struct keyring *sealing_keyring(const struct gateway *gw)
{
	return keys_of(gw).keyring;
}

bool sealing_has_key(const struct gateway *gw)
{
	return keys_of(gw).keyring != NULL;
}

/* --- The text format ------------------------------------------------------------------------- */

static bool unseal_text(const struct keyring *keyring, const char *session,
                        struct bytes_view stored, struct buf *out)
{
	const uint8_t *at = stored.at + sizeof prefix - 1;
	const uint8_t *quote = memchr(at, '"', stored.len - (sizeof prefix - 1));

	while (quote != NULL && at < quote) {
		const uint8_t *dot = memchr(at, '.', (size_t)(quote - at));

		if (dot == NULL ||
		    keyring_unseal(keyring, KEYRING_BINDING("message", session),
		                   (struct bytes_view){at, (size_t)(dot - at)}, out) != ST_OK)
			return false;
		at = dot + 1;
	}
	return quote != NULL;
}

/* --- The binary format ----------------------------------------------------------------------- */

static bool seal_binary(const struct keyring *keyring, const char *session, const json_t *id,
                        struct bytes_view message, struct buf *out)
{
	AUTO_BUF text = buf_with_limit(UINT16_MAX);

	if (id != NULL)
		rpc_put_value(&text, id);
	buf_u8(out, BINARY_MARKER);
	buf_u16(out, (uint16_t)text.len);
	buf_bytes(out, text.base, text.len);
	return keyring_seal_binary(keyring, KEYRING_BINDING("message", session), message, out) ==
	       ST_OK;
}

/* Returns false if stored is not in the binary format. */
static bool split_binary(struct bytes_view stored, struct bytes_view *ret_id,
                         struct bytes_view *ret_sealed)
{
	struct cursor c = cursor_of(stored.at, stored.len);
	uint8_t marker;
	uint16_t len;

	if (cursor_u8(&c, &marker) != ST_OK || marker != BINARY_MARKER ||
	    cursor_u16(&c, &len) != ST_OK || cursor_bytes(&c, len, &ret_id->at) != ST_OK)
		return false;
	ret_id->len = len;
	*ret_sealed = (struct bytes_view){c.at, c.left};
	return true;
}

/* --- Messages -------------------------------------------------------------------------------- */

bool message_seal(const struct gateway *gw, const struct session_id *session, const json_t *id,
                  struct bytes_view message, struct buf *out)
{
	const size_t start = out->len;
	char name[SESSION_ID_STR_SIZE];
	bool sealed;

	session_id_format(session, name);
	sealed = seal_binary(keys_of(gw).keyring, name, id, message, out);
	if (!sealed)
		out->len = start;
	return sealed;
}

bool message_is_sealed(struct bytes_view stored, unsigned flags)
{
	return (stored.len > 0 && stored.at[0] == BINARY_MARKER) ||
	       ((flags & SEAL_MAY_BE_TEXT) != 0 && stored.len >= sizeof prefix &&
	        memcmp(stored.at, prefix, sizeof prefix - 1) == 0);
}

bool message_unseal(const struct gateway *gw, const struct session_id *session,
                    struct bytes_view stored, struct buf *out)
{
	const struct keyring *keyring = keys_of(gw).keyring;
	const size_t start = out->len;
	char name[SESSION_ID_STR_SIZE];
	struct bytes_view sealed;
	struct bytes_view id;
	bool unsealed;

	session_id_format(session, name);
	if (split_binary(stored, &id, &sealed))
		unsealed = keyring_unseal_binary(keyring, KEYRING_BINDING("message", name), sealed,
		                                 out) == ST_OK;
	else
		unsealed = stored.at[0] == '{' && unseal_text(keyring, name, stored, out);
	if (!unsealed)
		out->len = start;
	return unsealed;
}

json_t *message_response_id(struct bytes_view stored)
{
	struct rpc_message decoded;
	struct bytes_view sealed;
	struct bytes_view text;
	const char *reason;
	json_auto_t *envelope = NULL;
	json_t *id = NULL;

	if (split_binary(stored, &text, &sealed))
		return text.len == 0 ? NULL : rpc_load(text.at, text.len);
	envelope = rpc_parse_envelope(stored.at, stored.len);
	if (rpc_decode(envelope, &decoded, &reason) == ST_OK && decoded.kind == RPC_RESPONSE)
		id = json_incref(json_object_get(envelope, "id"));
	return id;
}
