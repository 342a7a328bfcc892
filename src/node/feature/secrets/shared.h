/* The secrets that operators store for ${secret:NAME}. HTTP thread only.
 *
 * A row's key is the name, and its value a JSON object with "updated_ms" and "sealed". A node puts
 * a new value in force when its mirror changes, so a confirmed read proves that it has done so. */
#ifndef NODE_FEATURE_SECRETS_SHARED_H
#define NODE_FEATURE_SECRETS_SHARED_H

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/status.h"

struct frontend;
struct keyring;

/* Append the value of the row for a secret to out. Returns a status of keyring_seal(). */
CHECKED enum status shared_secret_encode(const char *name, const char *value, int64_t updated_ms,
                                         struct buf *out);

/* Return the secret in a parsed row as a new string, or NULL if keyring, which may be NULL, cannot
 * decrypt it. Any thread may call it. */
json_t *shared_secret_open(const struct keyring *keyring, const char *name, const json_t *record);

/* Return a new object that has, by name, an object for each stored secret: its "updated_ms", and
 * whether it is "readable" with this node's keys. */
json_t *shared_secrets_describe(void);

/* Start mirroring the table, from a service's open callback. */
void shared_secrets_open(struct frontend *f);
/* Follow a change of the keys, and update the rows that have an older one. Returns the ID of a key
 * that a secret needs and the key file lacks, valid until the next call, or NULL. */
const char *shared_secrets_tick(bool keys_changed);
/* Return whether a secret may still be sealed with an older key than the one that seals now. */
bool shared_secrets_need_older_key(void);
/* Free the mirror and the values, after the HTTP thread has ended. */
void shared_secrets_close(void);

#endif
