/* The stored form of the tables that release 0.3.0 had before there were tables.
 *
 * API keys, blocks and the digest secret stay where it stored them, and where 0.4.0 reads and
 * writes them. Nothing is migrated, so a node can be rolled back. */
#ifndef REPLICATION_TABLE_COMPAT_H
#define REPLICATION_TABLE_COMPAT_H

#include "replication/table/table.h"

/* Return the prefix that 0.3.0 gives to the keys of a table, or NULL if it does not know the table.
 * The values of such a table are stored without an expiry. */
const char *compat_key_prefix(const struct table *table);

#endif
