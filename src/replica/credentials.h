/* Location of the credential table in the replicated store: one session that never expires, with a
 * key per API key and per blocked user. No MCP client can access it, because its principal is not
 * one that a client can have. The values are JSON objects (identity/api_key.h).
 *
 * The table is written by api/api_auth.c and mirrored on the HTTP thread; see IPC_CREDENTIALS. */
#ifndef REPLICA_CREDENTIALS_H
#define REPLICA_CREDENTIALS_H

#include "store/store.h"

#define CREDENTIALS_PRINCIPAL "credentials"
/* Prefix of an API key's entry. The public ID follows it. */
#define CREDENTIALS_KEY_PREFIX "key/"
/* Prefix of a block's entry. The user name, which leaves room for only one byte, follows it. */
#define CREDENTIALS_BLOCK_PREFIX "!"
/* Name of the entry that holds the cluster's random secret (gateway/auth/digest_key.h), as raw
 * bytes. */
#define CREDENTIALS_SECRET "secret"

enum {
	CREDENTIALS_ENTRIES_MAX = 10000, /* API keys, and separately, blocked users */
	CREDENTIALS_VALUE_MAX = 1024,    /* bytes in the value of an entry */
};

#endif
