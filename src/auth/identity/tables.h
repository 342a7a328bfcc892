/* The replicated tables of API keys and blocked users. */
#ifndef AUTH_IDENTITY_TABLES_H
#define AUTH_IDENTITY_TABLES_H

#include "lib/base/json.h"
#include "replication/table/list.h"

enum { IDENTITY_RECORD_MAX = 1024 }; /* bytes in the value of a row */

/* api_keys_table maps the public ID of a key to its record (auth/identity/api_key.h). The row of an
 * expired key stays until the key is revoked, so that its holder learns why it is rejected. */

/* blocked_users_table maps the name of a blocked user to a JSON object with "created_ms",
 * "removed", and the "principal" and "aliases" of the account that owned the name, if any. */

struct table_request;

/* Count a put among those of a user. Make it fail with ST_REFUSED if it would create a row while
 * the user is blocked, so that it cannot outlive `user remove`. Returns request. */
struct table_request *table_request_unless_blocked(struct table_request *request, const char *user);

/* Return whether a row of blocked_users_table, which may be NULL, comes from `erlmcp-admin user
 * remove`. */
bool block_is_removal(const struct table_row *row);

/* Return a new array with the principals of a user whom such a row removes, or NULL for any other
 * row. Their home directories from before its "created_ms" are to be deleted. */
json_t *block_removed_principals(const struct table_row *row);

/* removals_table keeps that record after the block is lifted, for nodes that were down. It maps
 * each of the principals to a JSON object with the "created_ms". A row expires after
 * REMOVAL_KEPT_MS. */
#define REMOVAL_KEPT_MS (365 * 86400000LL)

/* browser_sessions_table maps the name of a user to the record of their browser sessions
 * (auth/identity/browser_session.h). Deleting the row signs the user out everywhere. */

/* provider_users_table maps the name of a user who has signed in through the OpenID Connect
 * provider to a JSON object with the "principal" that owns the name, and the verified "email",
 * "groups" and "signed_in_ms" of the latest sign-in. It may also have its "issuer", and
 * "aliases": the principals that it may have had with another oidc_issuer. Deleting the row frees
 * the name. */

/* Return whether two such objects have a principal in common, and thus describe one person. */
bool accounts_are_linked(const json_t *a, const json_t *b);

/* last_use_table maps the name of a user to a JSON object with "used_ms", a Unix time within an
 * hour of their latest request. A row expires after a year. */

/* key_uses_table maps the public ID of an API key to such an object, but without an account page,
 * it records only requests from api_key_warning_ms() on. A row expires after API_KEY_NOTICE_MS. */

/* restored_table has the row RESTORED_KEY, whose value is empty, from a restore until `erlmcp-admin
 * key reinstate`. Meanwhile no client is admitted, because the backup lacks any later blocks and
 * rules. */
#define RESTORED_KEY "closed"

/* The decode and free_decoded callbacks of a mirror whose rows are JSON. */
void *identity_row_decode(const struct table_row *row);
void identity_row_free(void *decoded);

#endif
