#include "gateway/core/digest.h"

#include <assert.h>
#include <string.h>

#include <openssl/core_names.h>
#include <openssl/evp.h>

#include "gateway/core/session.h"
#include "gateway/core/state.h"

/* HMAC() looks its algorithms up in each call, which costs more than the digest of a request. */
void gateway_digests_open(struct gateway *gw)
{
	char name[] = OSSL_DIGEST_NAME_SHA2_256;
	const OSSL_PARAM params[] = {
	    OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, name, 0), OSSL_PARAM_END};
	EVP_MAC *hmac = EVP_MAC_fetch(NULL, OSSL_MAC_NAME_HMAC, NULL);

	gw->hmac = hmac == NULL ? NULL : EVP_MAC_CTX_new(hmac);
	EVP_MAC_free(hmac);

	const bool is_ready = gw->hmac != NULL && EVP_MAC_CTX_set_params(gw->hmac, params) == 1;

	assert(is_ready); /* with wrong digests, a call could run twice */
}

void gateway_digests_close(struct gateway *gw)
{
	EVP_MAC_CTX_free(gw->hmac);
}

static uint64_t keyed_digest(EVP_MAC_CTX *hmac, const uint8_t key[RESUME_TOKEN_KEY_BYTES],
                             json_t *root)
{
	uint8_t hash[EVP_MAX_MD_SIZE] = {0};
	json_auto_t *identity =
	    json_object_get(root, GATEWAY_CONTEXT_KEY) == NULL ? NULL : call_context_identity(root);
	uint64_t digest;
	size_t len;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	rpc_put_value(&text, identity != NULL ? identity : root);
	if (buf_status(&text) == ST_OK &&
	    EVP_MAC_init(hmac, key, RESUME_TOKEN_KEY_BYTES, NULL) == 1 &&
	    EVP_MAC_update(hmac, text.base, text.len) == 1)
		(void)EVP_MAC_final(hmac, hash, &len, sizeof hash);
	memcpy(&digest, hash, sizeof digest);
	return digest;
}

uint64_t gateway_json_digest(const struct gateway *gw, json_t *root)
{
	return keyed_digest(gw->hmac, gw->digest_key, root);
}

uint64_t gateway_name_digest(const struct gateway *gw, json_t *name)
{
	return keyed_digest(gw->hmac, gw->name_key, name);
}

uint64_t gateway_principal_digest(const struct gateway *gw, const char *principal)
{
	json_auto_t *value = json_pack("{s:s}", "principal", principal);

	return gateway_name_digest(gw, value);
}

struct session_id gateway_marker_id(const struct gateway *gw, const struct session_id *session,
                                    uint64_t digest)
{
	char text[SESSION_ID_STR_SIZE];
	uint64_t halves[2] = {digest};
	json_auto_t *scope = NULL;
	struct session_id id;

	session_id_format(session, text);
	scope = json_pack("{s:s}", "marker", text);
	assert(scope != NULL); /* with a wrong ID, a call could run twice */
	halves[1] = gateway_json_digest(gw, scope);
	memcpy(id.bytes, halves, sizeof halves);
	return id;
}

struct affinity_key gateway_affinity_key(const struct provider *p, const struct mcp_session *s,
                                         uint64_t principal)
{
	struct affinity_key key = {.is_principal = s->version == MCP_2026_07_28 ||
	                                           (p->affinity != NULL && p->affinity->per_user)};

	static_assert(sizeof key.id == sizeof s->id, "an owner ID holds a session ID");
	if (key.is_principal)
		memcpy(key.id, &principal, sizeof principal);
	else
		memcpy(key.id, s->id.bytes, sizeof key.id);
	return key;
}
