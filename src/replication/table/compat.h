/* The tables whose rows have a fixed prefix instead of "/TABLE/": API keys, blocked users and the
 * digest secret. The prefixes are part of the state format, so changing one loses those rows. */
#ifndef REPLICATION_TABLE_COMPAT_H
#define REPLICATION_TABLE_COMPAT_H

#include "replication/table/table.h"

/* Return the prefix of the keys of such a table, or NULL for any other table.
 * The values of such a table are stored without an expiry. */
const char *compat_key_prefix(const struct table *table);

#endif
