/* Finds out which of the paths that a sandbox must grant or exclude are not responding.
 *
 * A launcher resolves the symbolic links in every excluded path, including the secrets and grants
 * of other upstreams, so one that hangs would keep all sandboxed processes from starting. A path
 * that had no links when it last responded can be excluded by its name instead. For any other, the
 * start must fail, because a link could lead into a granted directory. */
#ifndef UPSTREAM_PROCESS_HUNG_PATHS_H
#define UPSTREAM_PROCESS_HUNG_PATHS_H

#include <stdint.h>

#include "lib/base/json.h"

/* What is known about the paths. It starts zeroed, and the fields are private. */
struct hung_paths {
	json_t *canonical;  /* for each path, whether it was canonical when it last responded */
	json_t *responsive; /* set of those that have responded since responsive_ms */
	int64_t responsive_ms;
};

/* The result of a check. */
enum path_state {
	PATH_RESPONDS,
	PATH_HUNG_CANONICAL,  /* it can be excluded by its name */
	PATH_HUNG_UNRESOLVED, /* it may lead anywhere */
};

/* Return the state of path. One that responds is checked at most once per second. now_ms is
 * monotonic time. */
enum path_state hung_paths_check(struct hung_paths *paths, const char *path, int64_t now_ms);

/* Release the memory of paths. */
void hung_paths_close(struct hung_paths *paths);

#endif
