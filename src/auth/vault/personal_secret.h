/* The rows of the table of personal secrets. No I/O.
 *
 * A row's key is a digest of the user's name, a slash and the upstream's name. Its value is a JSON
 * object with "user", "upstream", "destination" (a digest), "updated_ms" and "sealed". The
 * plaintext is a lone secret called PERSONAL_SECRET_DEFAULT, or a newline and a JSON object of
 * secrets.
 *
 * The row of a command also has "unversioned" (a digest) and "proof", an empty sealed value that
 * ties both digests together. Without them, it opens only for the exact command. */
#ifndef AUTH_VAULT_PERSONAL_SECRET_H
#define AUTH_VAULT_PERSONAL_SECRET_H

#include "auth/vault/keyring.h"
#include "lib/base/json.h"
#include "replication/table/list.h"

/* The name of ${user:secret}. */
#define PERSONAL_SECRET_DEFAULT "token"

enum {
	PERSONAL_SECRET_MAX = 4096,     /* bytes of a row's plaintext */
	PERSONAL_SECRET_KEY_SIZE = 194, /* of a row's key, including the NUL */
};

/* Whose secret, and what it may be sent to. The strings are borrowed. */
struct personal_secret_name {
	const char *user;
	const char *upstream;
	const char *destination; /* its URL, or its command and arguments */
	const char *unversioned; /* that command without versions, or NULL */
};

/* Write the key of a row to ret. With an empty upstream, it is the prefix of all of the user's. */
void personal_secret_key(const char *user, const char *upstream,
                         char ret[PERSONAL_SECRET_KEY_SIZE]);

/* Set a member of values to secret, without surrounding white space. Returns ST_INVALID unless
 * the rest is printable ASCII and not empty, or ST_NOMEM. */
CHECKED enum status personal_secret_set(json_t *values, const char *name, const char *secret);

/* Append the value of a row with the secrets in values to out. Returns ST_INVALID if they exceed
 * PERSONAL_SECRET_MAX, or a status of keyring_seal(). */
CHECKED enum status personal_secret_encode(const struct keyring *keyring,
                                           const struct personal_secret_name *name,
                                           const json_t *values, int64_t now_ms, struct buf *out);

/* Parse the value of a row. Returns a new object with the first five members above, or NULL. */
json_t *personal_secret_parse(struct bytes_view value);

/* Return the "sealed" member of a parsed row, borrowed. It is empty if record is NULL. */
struct bytes_view personal_secret_sealed(const json_t *record);

/* Store a new object with the secrets of a parsed row, which may be NULL, in *ret. Returns
 * ST_REFUSED if the destination differs by more than versions, or a status of keyring_unseal(). */
CHECKED enum status personal_secret_open(const struct keyring *keyring,
                                         const struct personal_secret_name *name,
                                         const json_t *record, json_t **ret);

/* Append a parsed row to out, encrypted with the key that now seals. Returns a status of
 * keyring_unseal(). */
CHECKED enum status personal_secret_reseal(const struct keyring *keyring, json_t *record,
                                           struct buf *out);

#endif
