/* Compatibility with release 0.3.0, which predates tables.
 *
 * Its API keys, blocks and digest secret stay where it stores them, so nothing is migrated: old and
 * new nodes read and write the same entries, and a node can be rolled back. 0.3.0 ignores the rows
 * of all other tables. */
#ifndef TABLE_COMPAT_H
#define TABLE_COMPAT_H

#include "table/table.h"

/* Return the prefix that 0.3.0 gives to the keys of a table, or NULL if it does not know the table.
 * The values of such a table are stored without an expiry. */
const char *compat_key_prefix(const struct table *table);

#endif
