#include "auth/identity/browser_session.h"

#include <string.h>

#include "auth/identity/api_key.h"
#include "lib/base/base64.h"
#include "lib/base/json_text.h"

void browser_session_format(struct buf *out, const char *user,
                            const uint64_t random[BROWSER_SESSION_RANDOM_WORDS])
{
	base64url_encode(out, user, strlen(user));
	buf_u8(out, '.');
	base64url_encode(out, random, BROWSER_SESSION_RANDOM_WORDS * sizeof random[0]);
}

bool browser_session_parse(const char *cookie, char ret_user[USER_NAME_MAX],
                           char ret_id[BROWSER_SESSION_ID_SIZE])
{
	const struct bytes_view encoded = {(const uint8_t *)cookie, strcspn(cookie, ".")};
	AUTO_BUF user = buf_with_limit(USER_NAME_MAX - 1);
	bool valid = base64url_decode(encoded, &user) == ST_OK && user.len > 0 &&
	             memchr(user.base, '\0', user.len) == NULL;

	if (valid) {
		memcpy(ret_user, user.base, user.len);
		ret_user[user.len] = '\0';
	}
	return valid && api_key_hash(cookie, strlen(cookie), ret_id);
}

static bool has_id(const json_t *session, const char *id)
{
	const json_t *hash = json_object_get(session, "sha256");

	return json_string_length(hash) == API_KEY_HASH_SIZE - 1 &&
	       api_key_matches(id, strlen(id), json_string_value(hash));
}

const json_t *browser_session_find(const json_t *record, const char *id, int64_t now_ms)
{
	for (size_t i = 0; i < json_array_size(record); i++) {
		const json_t *session = json_array_get(record, i);

		if (has_id(session, id) && now_ms < json_get_int(session, "expires_ms"))
			return session;
	}
	return NULL;
}

json_t *browser_session_update(struct bytes_view record, const char *id,
                               const struct caller *caller, int64_t now_ms)
{
	json_t *sessions = record.len == 0 ? json_array() : json_parse(record);
	const char *key_id = caller == NULL ? NULL : caller->identity.key_id;
	char hash[API_KEY_HASH_SIZE];

	for (size_t i = json_array_size(sessions); i > 0; i--) {
		if (has_id(json_array_get(sessions, i - 1), id))
			(void)json_array_remove(sessions, i - 1);
	}
	if (caller == NULL)
		return sessions;
	if (json_array_size(sessions) >= BROWSER_SESSIONS_MAX)
		(void)json_array_remove(sessions, 0);
	if (api_key_hash(id, strlen(id), hash) &&
	    json_array_append_new(sessions,
	                          json_pack("{s:s, s:I, s:s}", "sha256", hash, "expires_ms",
	                                    (json_int_t)now_ms + BROWSER_SESSION_MS,
	                                    key_id != NULL ? "key_id" : "principal",
	                                    key_id != NULL ? key_id : caller->principal)) == 0)
		return sessions;
	json_decref(sessions);
	return NULL;
}
