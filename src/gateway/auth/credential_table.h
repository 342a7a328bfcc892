/* The HTTP thread's copy of the replicated credential table (replica/credentials.h). A copy is
 * immutable; each change of the table replaces it. */
#ifndef GATEWAY_AUTH_CREDENTIAL_TABLE_H
#define GATEWAY_AUTH_CREDENTIAL_TABLE_H

#include <jansson.h>

#include "identity/api_key.h"

struct credential_table;
struct ipc_session;

/* One entry of the table. The views are valid as long as the table. */
struct credential_entry {
	struct bytes_view name;
	struct bytes_view value;
	/* Set by credential_table_find_key(). */
	json_t *identity;
	char hash[API_KEY_HASH_SIZE];
};

/* Copy the entries of a session that was read from the replica. Returns NULL if out of memory. */
struct credential_table *credential_table_new(const struct ipc_session *session);

/* Free a table. Accepts NULL. */
void credential_table_free(struct credential_table *t);

/* Return the entry whose name is prefix followed by name, or NULL. t may be NULL, which is an empty
 * table. */
struct credential_entry *credential_table_find(struct credential_table *t, const char *prefix,
                                               const char *name);

/* Return the entry of the API key with this public ID, with its record decoded. Returns NULL if
 * there is none or the record cannot be decoded. */
const struct credential_entry *credential_table_find_key(struct credential_table *t,
                                                         const char *id);

#endif
