/* All replicated tables and their limits. The code that writes a table describes its rows. */
#ifndef REPLICATION_TABLE_LIST_H
#define REPLICATION_TABLE_LIST_H

#include "replication/table/table.h"

/* X(name, rows_max, bytes_max) defines the struct table NAME_table. All tables share one session,
 * and test_table.c checks that they fit into it when each is full. */
#define TABLE_MAP(X)                         \
	X(api_keys, 25000, 11 << 20)         \
	X(blocked_users, 10000, 4 << 20)     \
	X(removals, 2000, 160 << 10)         \
	X(browser_sessions, 10000, 6 << 20)  \
	X(provider_users, 10000, 8 << 20)    \
	X(last_use, 20000, 2 << 20)          \
	X(key_uses, 20000, 768 << 10)        \
	X(logins, 20000, 48 << 20)           \
	X(grants, 30000, 104 << 20)          \
	X(revocations, 5000, 16 << 20)       \
	X(upstream_clients, 4096, 2 << 20)   \
	X(personal_secrets, 20000, 12 << 20) \
	X(shared_secrets, 1000, 4 << 20)     \
	X(secrets_keys, 1000, 1 << 20)       \
	X(revisions, 1024, 9 << 20)          \
	X(record_keepers, 1000, 256 << 10)   \
	X(homes, 55000, 8704 << 10)          \
	X(home_members, 128, 36 << 10)       \
	X(home_deletions, 2000, 256 << 10)   \
	X(restored, 1, 64)                   \
	X(digest_secret, 8, 512)

#define TABLE_DECLARATION(name, rows, bytes) extern const struct table name##_table;
TABLE_MAP(TABLE_DECLARATION)
#undef TABLE_DECLARATION

#define TABLE_POSITION(name, rows, bytes) TABLE_POSITION_##name,
/* TABLES_MAX is the number of tables. */
enum { TABLE_MAP(TABLE_POSITION) TABLES_MAX };
#undef TABLE_POSITION

enum { TABLE_FULL_SIZE = 128 };

/* Return the limit on a table's bytes at a state version. Before STATE_VERSION_0_11, the tables of
 * tokens have less than their bytes_max, because the session is smaller. */
size_t table_bytes_max(const struct table *table, uint32_t state_version);

/* Store the explanation of ST_LIMIT in ret, with the table's name and limits, and return ret. */
const char *table_describe_full(const struct table *table, uint32_t state_version,
                                char ret[TABLE_FULL_SIZE]);

#endif
