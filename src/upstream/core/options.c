#include "upstream/core/options.h"

#include <string.h>

bool upstream_is_valid_scope(const char *text)
{
	return strcmp(text, "session") == 0 || strcmp(text, "user") == 0 ||
	       strcmp(text, "shared") == 0 || strcmp(text, "cluster") == 0;
}
