#include "lib/os/hold_point.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

bool hold_point_reach(const char *name)
{
	const char *directory = getenv("LAB_HOLD_POINTS");
	char path[PATH_MAX];

	return directory != NULL &&
	       (size_t)snprintf(path, sizeof path, "%s/%s", directory, name) < sizeof path &&
	       truncate(path, 1) == 0;
}
