/* Browser sessions, and the record that represents a user's sessions in the replicated state.
 *
 * A cookie is the user's name and 256 random bits, both in base64url. A session's ID is a hash of
 * its cookie, and the record holds only a hash of the ID. The record is a JSON array with an object
 * per session, oldest first: "sha256", "expires_ms", and either the "key_id" of an API key or the
 * "principal" of an account at the provider. */
#ifndef AUTH_IDENTITY_BROWSER_SESSION_H
#define AUTH_IDENTITY_BROWSER_SESSION_H

#include "auth/identity/caller.h"
#include "lib/base/buf.h"

enum {
	BROWSER_SESSION_MS = 8 * 3600 * 1000, /* lifetime of a session */
	BROWSER_SESSIONS_MAX = 8,             /* per user; a further one ends the oldest */
	BROWSER_SESSION_RANDOM_WORDS = 4,
	BROWSER_SESSION_ID_SIZE = 65, /* the sizes include the NUL */
	BROWSER_SESSION_COOKIE_SIZE = 400,
};

/* Append the value of a new cookie to out. Errors are reported by buf_status(). */
void browser_session_format(struct buf *out, const char *user,
                            const uint64_t random[BROWSER_SESSION_RANDOM_WORDS]);

/* Extract the user that a cookie claims, and its session ID. Returns false if it is malformed or
 * memory runs out. */
bool browser_session_parse(const char *cookie, char ret_user[USER_NAME_MAX],
                           char ret_id[BROWSER_SESSION_ID_SIZE]);

/* Return the session with this ID in a parsed record, which may be NULL, or NULL if there is none
 * or it has expired at the Unix time now_ms. */
const json_t *browser_session_find(const json_t *record, const char *id, int64_t now_ms);

/* Return a stored record, which may be empty, as a new array without the session `id`. Unless
 * caller is NULL, add a session with that ID, which starts at now_ms. Returns NULL if the record is
 * malformed or api_key_hash() fails. */
json_t *browser_session_update(struct bytes_view record, const char *id,
                               const struct caller *caller, int64_t now_ms);

#endif
