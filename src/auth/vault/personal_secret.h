/* The rows of the table of personal secrets. No I/O.
 *
 * A row's key is a digest of the user's name, a slash and the upstream's name. Its value is a JSON
 * object with "user", "upstream", "destination" (a digest), "updated_ms" and "sealed". */
#ifndef AUTH_VAULT_PERSONAL_SECRET_H
#define AUTH_VAULT_PERSONAL_SECRET_H

#include <jansson.h>

#include "auth/vault/keyring.h"
#include "replication/table/table.h"

enum {
	PERSONAL_SECRET_MAX = 4096,     /* bytes */
	PERSONAL_SECRET_KEY_SIZE = 194, /* of a row's key, including the NUL */
};

/* The table. */
extern const struct table personal_secrets_table;

/* Whose secret, and what it may be sent to. The strings are borrowed. */
struct personal_secret_name {
	const char *user;
	const char *upstream;
	const char *destination; /* its URL, or its command and arguments */
};

/* Write the key of a row to ret. With an empty upstream, it is the prefix of all of the user's. */
void personal_secret_key(const char *user, const char *upstream,
                         char ret[PERSONAL_SECRET_KEY_SIZE]);

/* Append the value of a row to out. White space around secret is removed. Returns ST_INVALID unless
 * 1 to PERSONAL_SECRET_MAX printable ASCII characters remain, or a status of keyring_seal(). */
CHECKED enum status personal_secret_encode(const struct keyring *keyring,
                                           const struct personal_secret_name *name,
                                           const char *secret, int64_t now_ms, struct buf *out);

/* Parse the value of a row. Returns a new object with all of the members above, or NULL. */
json_t *personal_secret_parse(struct bytes_view value);

/* Return the "sealed" member of a parsed row, borrowed. It is empty if record is NULL. */
struct bytes_view personal_secret_sealed(const json_t *record);

/* Append the secret of a parsed row, which may be NULL, to out. Returns ST_REFUSED if it was stored
 * for another destination, or a status of keyring_unseal(). */
CHECKED enum status personal_secret_open(const struct keyring *keyring,
                                         const struct personal_secret_name *name,
                                         const json_t *record, struct buf *out);

/* Append a parsed row to out, encrypted with the key that now seals. Returns a status of
 * keyring_unseal(). */
CHECKED enum status personal_secret_reseal(const struct keyring *keyring, json_t *record,
                                           struct buf *out);

#endif
