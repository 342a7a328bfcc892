#include "node/feature/dashboard/web.h"

#include <string.h>

const struct web_file *web_file_find(const char *name, size_t len)
{
	for (const struct web_file *f = web_files; f->name != NULL; f++) {
		if (strlen(f->name) == len && memcmp(f->name, name, len) == 0)
			return f;
	}
	return NULL;
}
