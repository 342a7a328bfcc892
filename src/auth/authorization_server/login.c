#include "auth/authorization_server/login.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/resource_server/settings.h"
#include "lib/base/array.h"
#include "lib/base/base64.h"

enum { FORMAT = 1 };

/* --- Encoding -------------------------------------------------------------------------------- */

void login_encode(const struct login *login, struct buf *out)
{
	const char *const texts[] = {login->user, login->principal, login->identity,
	                             login->client_name, login->resource};

	buf_u8(out, FORMAT);
	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		buf_bytes(out, texts[i], strlen(texts[i]) + 1);
	buf_bytes32(out, login->provider_token.at, login->provider_token.len);
	buf_bytes(out, &login->hashes, sizeof login->hashes);
	buf_u64(out, (uint64_t)login->created_ms);
	buf_u64(out, (uint64_t)login->ends_ms);
	buf_u64(out, login->claim_id);
	buf_u64(out, (uint64_t)login->claim_ends_ms);
	for (size_t i = 0; i < login->n_generations; i++) {
		const struct login_generation *generation = &login->generations[i];

		buf_bytes(out, &generation->access, sizeof generation->access);
		buf_bytes(out, &generation->refresh, sizeof generation->refresh);
		buf_bytes(out, generation->salt, sizeof generation->salt);
		buf_u64(out, (uint64_t)generation->issued_ms);
		buf_u64(out, (uint64_t)generation->sent_ms);
	}
}

static bool read_text(struct cursor *in, const char **ret)
{
	const uint8_t *text;

	*ret = (const char *)in->at;
	return cursor_bytes(in, strnlen(*ret, in->left) + 1, &text) == ST_OK;
}

static bool read_bytes(struct cursor *in, void *ret, size_t len)
{
	const uint8_t *bytes;

	if (cursor_bytes(in, len, &bytes) != ST_OK)
		return false;
	memcpy(ret, bytes, len);
	return true;
}

/* The limit keeps sums of times from overflowing. */
static bool read_time(struct cursor *in, int64_t *ret_ms)
{
	uint64_t time_ms;

	if (cursor_u64(in, &time_ms) != ST_OK || time_ms > INT64_MAX / 2)
		return false;
	*ret_ms = (int64_t)time_ms;
	return true;
}

bool login_decode(struct bytes_view value, struct login *ret)
{
	const char **const texts[] = {&ret->user, &ret->principal, &ret->identity,
	                              &ret->client_name, &ret->resource};
	struct cursor in = cursor_of(value.at, value.len);
	uint8_t format;

	if (cursor_u8(&in, &format) != ST_OK || format != FORMAT)
		return false;
	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		if (!read_text(&in, texts[i]))
			return false;
	}
	if (cursor_bytes32(&in, &ret->provider_token) != ST_OK ||
	    !read_bytes(&in, &ret->hashes, sizeof ret->hashes) ||
	    !read_time(&in, &ret->created_ms) || !read_time(&in, &ret->ends_ms) ||
	    cursor_u64(&in, &ret->claim_id) != ST_OK || !read_time(&in, &ret->claim_ends_ms))
		return false;
	for (ret->n_generations = 0; in.left > 0 && ret->n_generations < LOGIN_GENERATIONS_MAX;) {
		struct login_generation *generation = &ret->generations[ret->n_generations++];

		if (!read_bytes(&in, &generation->access, sizeof generation->access) ||
		    !read_bytes(&in, &generation->refresh, sizeof generation->refresh) ||
		    !read_bytes(&in, generation->salt, sizeof generation->salt) ||
		    !read_time(&in, &generation->issued_ms) ||
		    !read_time(&in, &generation->sent_ms))
			return false;
	}
	return in.left == 0;
}

/* --- One login ------------------------------------------------------------------------------- */

static bool decode_challenge(const char *challenge, struct login_hash *ret)
{
	const struct bytes_view text = text_view(challenge);
	AUTO_BUF bytes = buf_with_limit(LOGIN_RECORD_MAX);
	bool valid = base64url_decode(text, &bytes) == ST_OK && bytes.len == sizeof ret->bytes;

	if (valid)
		memcpy(ret->bytes, bytes.base, bytes.len);
	return valid;
}

enum status login_create(const struct login_grant *grant, const struct login_token *code,
                         struct bytes_view sealed_token, int64_t now_ms, int64_t max_age_ms,
                         struct buf *out)
{
	const struct user_identity *user = &grant->caller->identity;
	char *identity = json_dumps(grant->caller->encoded, JSON_COMPACT);
	struct login login = {.user = user->user,
	                      .principal = grant->caller->principal,
	                      .identity = identity,
	                      .client_name = grant->client_name,
	                      .resource = grant->resource,
	                      .provider_token = sealed_token,
	                      .created_ms = now_ms,
	                      .ends_ms =
	                          sealed_token.len > 0 ? INT64_MAX / 2 : now_ms + max_age_ms};
	enum status st = ST_NOMEM;

	if (user->key_id != NULL && user->expires_ms != 0 && user->expires_ms < login.ends_ms)
		login.ends_ms = user->expires_ms;
	if (!decode_challenge(grant->code_challenge, &login.hashes.verifier)) {
		st = ST_INVALID;
	} else if (identity != NULL &&
	           login_hash(grant->client_id, strlen(grant->client_id),
	                      &login.hashes.client_id) == ST_OK &&
	           login_hash(grant->redirect_uri, strlen(grant->redirect_uri),
	                      &login.hashes.redirect_uri) == ST_OK &&
	           login_hash(code->secret, sizeof code->secret, &login.hashes.code) == ST_OK) {
		login_encode(&login, out);
		st = buf_status(out);
	}
	free(identity);
	return st;
}

enum status login_seal(const struct keyring *keyring, const char *id, const char *user,
                       const char *provider_token, struct buf *out)
{
	const struct bytes_view plain = text_view(provider_token);

	return keyring_seal(keyring, KEYRING_BINDING("login", id, user), plain, out);
}

enum status login_unseal(const struct keyring *keyring, const char *id, const struct login *login,
                         struct buf *out)
{
	const enum status st = keyring_unseal(keyring, KEYRING_BINDING("login", id, login->user),
	                                      login->provider_token, out);

	return st == ST_OK && buf_text(out) == NULL ? ST_NOMEM : st;
}

bool login_reseal(const struct keyring *keyring, const struct table_row *row,
                  char ret_id[LOGIN_ID_SIZE], struct buf *out)
{
	struct login login;
	const int key =
	    login_decode(row->value, &login) ? keyring_find(keyring, login.provider_token) : -1;
	AUTO_BUF plain = buf_with_limit(LOGIN_RECORD_MAX);
	AUTO_BUF sealed = buf_with_limit(LOGIN_RECORD_MAX);
	bool resealed;

	if (key < 0 || (size_t)key >= keyring->sealing)
		return false;
	(void)snprintf(ret_id, LOGIN_ID_SIZE, "%.*s", (int)row->key.len, (const char *)row->key.at);
	resealed = login_unseal(keyring, ret_id, &login, &plain) == ST_OK &&
	           login_seal(keyring, ret_id, login.user, buf_text(&plain), &sealed) == ST_OK;
	login.provider_token = buf_view(&sealed);
	if (resealed)
		login_encode(&login, out);
	return resealed && buf_status(out) == ST_OK;
}

bool login_covers(const struct login *login, const char *resource)
{
	return strcmp(login->resource, OAUTH_RESOURCE_PATH) == 0 ||
	       strcmp(login->resource, resource) == 0;
}

int64_t login_refreshed_ms(const struct login *login)
{
	return login->n_generations == 0 ? login->created_ms
	                                 : login->generations[login->n_generations - 1].issued_ms;
}

int64_t login_groups_updated_ms(const struct login *login)
{
	const bool was_rechecked = login->provider_token.len > 0 && login->n_generations > 1;

	return was_rechecked ? login_refreshed_ms(login) : login->created_ms;
}

int64_t login_access_expiry(const struct login *login, const struct login_generation *generation)
{
	const int64_t expires_ms = generation->issued_ms + LOGIN_ACCESS_LIFETIME_MS;

	return expires_ms < login->ends_ms ? expires_ms : login->ends_ms;
}

enum status login_identify(const struct login *login, const struct login_token *token, json_t **ret)
{
	struct user_identity identity;
	struct login_hash hash;
	json_auto_t *stored = NULL;
	size_t i = 0;

	if (login_hash(token->secret, sizeof token->secret, &hash) != ST_OK)
		return ST_NOMEM;
	while (i < login->n_generations && !login_hash_equals(&hash, &login->generations[i].access))
		i++;
	if (i == login->n_generations || token->kind != LOGIN_ACCESS_TOKEN)
		return ST_REFUSED;
	stored = json_loads(login->identity, 0, NULL);
	identity = user_identity_decode(stored);
	identity.login_id = token->id;
	identity.expires_ms = login_access_expiry(login, &login->generations[i]);
	*ret = user_identity_encode(&identity);
	return *ret != NULL ? ST_OK : ST_NOMEM;
}

/* --- The logins of a user -------------------------------------------------------------------- */

static bool decode_if_owned(const struct table_row *row, const char *user, struct login *ret)
{
	return login_decode(row->value, ret) && strcmp(ret->user, user) == 0;
}

json_t *login_describe(const struct table_row *row, const char *user)
{
	struct login login;

	if (!decode_if_owned(row, user, &login))
		return NULL;
	return json_pack(
	    "{s:s%, s:s, s:s, s:b, s:I, s:I, s:I}", "id", (const char *)row->key.at, row->key.len,
	    "client", login.client_name, "resource", login.resource, "pending",
	    login.n_generations == 0, "created_ms", (json_int_t)login.created_ms, "refreshed_ms",
	    (json_int_t)login_refreshed_ms(&login), "expires_ms", (json_int_t)row->expires_ms);
}

/* The most recently written rows of one kind. */
struct newest_rows {
	size_t max;
	size_t n;
	const struct table_row *rows[LOGINS_PER_USER_MAX];
};

/* Add a row, and return the one for which there is no longer room, or NULL. */
static const struct table_row *keep_newest(struct newest_rows *kept, const struct table_row *row)
{
	if (kept->n < kept->max) {
		kept->rows[kept->n++] = row;
		return NULL;
	}
	for (size_t i = 0; i < kept->n; i++) {
		const struct table_row *other = kept->rows[i];

		if (other->revision < row->revision) {
			kept->rows[i] = row;
			row = other;
		}
	}
	return row;
}

void logins_foreach_excess(const struct table_row *const *rows, size_t n_rows, table_row_cb cb,
                           void *arg)
{
	struct newest_rows pending = {.max = LOGIN_CODES_PER_USER_MAX};
	struct newest_rows redeemed = {.max = LOGINS_PER_USER_MAX};

	for (size_t i = 0; i < n_rows; i++) {
		const struct table_row *excess = NULL;
		struct login login;

		if (login_decode(rows[i]->value, &login))
			excess =
			    keep_newest(login.n_generations == 0 ? &pending : &redeemed, rows[i]);
		if (excess != NULL)
			cb(arg, excess);
	}
}
