#include "replication/table/compat.h"

#include <string.h>

#include "lib/base/array.h"

const char *compat_key_prefix(const struct table *table)
{
	static const struct {
		const char *table;
		const char *prefix;
	} known[] = {{"api_keys", "key/"}, {"blocked_users", "!"}, {"digest_secret", "secret"}};

	for (size_t i = 0; i < ARRAY_LEN(known); i++) {
		if (strcmp(table->name, known[i].table) == 0)
			return known[i].prefix;
	}
	return NULL;
}
