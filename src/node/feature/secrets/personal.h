/* The secrets that people store for upstreams that use ${user:secret}. HTTP thread only. */
#ifndef NODE_FEATURE_SECRETS_PERSONAL_H
#define NODE_FEATURE_SECRETS_PERSONAL_H

#include "auth/vault/personal_secret.h"
#include "gateway/frontend/frontend.h"
#include "lib/base/json.h"
#include "upstream/core/user_credential.h"

/* Return a new array with an object for each upstream that asks for a secret or for which the user
 * has stored one, or NULL if the mirror of the secrets is lost or a row cannot be described. It is
 * current after a confirmed read. The caller hides upstreams that the user may not use.
 *
 *   "upstream"    its name
 *   "fields"      see upstream_set_wanted_secrets(); absent if it no longer asks for a secret
 *   "saved"       an object whose keys are the names of the usable secrets, if there are any
 *   "state"       "missing" (one or all), "stored", "outdated" (its URL or command has changed
 *                 since), or "unreadable" (this node lacks the key)
 *   "updated_ms"  Unix time of the last change; absent if nothing is stored */
json_t *personal_secrets_list(struct frontend *f, const char *user);

/* Size of the name of a form field, including the NUL. */
enum { PERSONAL_SECRET_FIELD_SIZE = 48 };

/* Write the name of the form field for the secret with this name: "secret" or "secret.NAME". */
void personal_secret_field(const char *name, char ret[PERSONAL_SECRET_FIELD_SIZE]);

/* Encrypt and store the secrets in a user's form, after a confirmed read. An empty field keeps its
 * secret. On ST_OK, write->on_reply receives the outcome, as with frontend_table_submit(); the
 * caller audits it. Otherwise nothing was submitted:
 *
 *   ST_NOT_FOUND    no upstream of that name asks for a secret.
 *   ST_INVALID      a secret is missing or not printable ASCII, or they are too long.
 *   ST_UNSUPPORTED  the key is missing or wrong.
 *   ST_NOMEM */
CHECKED enum status personal_secret_put(struct frontend *f, struct replica_request *write,
                                        const char *user, const char *upstream,
                                        struct http_text form);

/* Delete a user's secret. write->on_reply receives the outcome, as with frontend_table_submit(). */
void personal_secret_delete(struct frontend *f, struct replica_request *write, const char *user,
                            const char *upstream);

/* --- For this feature ------------------------------------------------------------------------ */

/* Reads the secret for each call, with a confirmed read. */
extern const struct user_credential_source personal_secret_source;

/* Start mirroring the table, from a service's open callback. */
void personal_secrets_open(struct frontend *f);
/* Update the rows that have an older key or package version. Returns the ID of a key that a
 * secret needs and the key file lacks, valid until the next call, or NULL. */
const char *personal_secrets_tick(bool keys_changed);
/* Return whether a secret may still be sealed with an older key than the one that seals now. */
bool personal_secrets_need_older_key(void);
/* Free the mirror, after the HTTP thread has ended. */
void personal_secrets_close(void);

#endif
