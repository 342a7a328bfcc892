#include "upstream/core/options.h"

#include <string.h>

bool upstream_is_valid_scope(const char *text)
{
	return strcmp(text, "session") == 0 || strcmp(text, "user") == 0 ||
	       strcmp(text, "shared") == 0 || strcmp(text, "cluster") == 0;
}

bool upstream_is_listed(const char *list, const char *name)
{
	for (const char *at = list; at != NULL && *at != '\0'; at += strspn(at, ", ")) {
		const size_t len = strcspn(at, ", ");

		if ((len == 1 && *at == '*') || (len == strlen(name) && memcmp(at, name, len) == 0))
			return true;
		at += len;
	}
	return false;
}
