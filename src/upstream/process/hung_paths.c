/* A start that a hanging path prevents fails at once, and is retried like any other.
 *
 * A process that starts in the first second of a hang can wait until its start times out.
 *
 * A path that is excluded by its name stops only a process that is granted the same path. If it
 * has been replaced with a symbolic link since a sandbox last started, its target is not
 * protected. */
#include "upstream/process/hung_paths.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "lib/os/path_io.h"

enum { RECHECK_MS = 1000 };

/* A path_io_fn. The stat() is for a mount point, which resolves without its file system. */
static int check_canonical(const char *path, int option, struct buf *b)
{
	char resolved[PATH_MAX];
	struct stat info;

	(void)option;
	(void)b;
	if (realpath(path, resolved) == NULL || stat(path, &info) != 0)
		return errno;
	return strcmp(path, resolved) == 0 ? 0 : ELOOP;
}

enum path_state hung_paths_check(struct hung_paths *paths, const char *path, int64_t now_ms)
{
	AUTO_BUF unused = buf_with_limit(0);
	int error;

	if (paths->canonical == NULL) {
		paths->canonical = json_object();
		paths->responsive = json_object();
	}
	if (now_ms - paths->responsive_ms >= RECHECK_MS) {
		(void)json_object_clear(paths->responsive);
		paths->responsive_ms = now_ms;
	}
	if (json_object_get(paths->responsive, path) != NULL)
		return PATH_RESPONDS;
	error = path_io_run(check_canonical, path, 0, &unused);
	if (error == ETIMEDOUT && json_is_true(json_object_get(paths->canonical, path)))
		return PATH_HUNG_CANONICAL;
	if (error == ETIMEDOUT)
		return PATH_HUNG_UNRESOLVED;
	(void)json_object_set_new_nocheck(paths->canonical, path, json_boolean(error == 0));
	(void)json_object_set_new_nocheck(paths->responsive, path, json_true());
	return PATH_RESPONDS;
}

void hung_paths_close(struct hung_paths *paths)
{
	json_decref(paths->canonical);
	json_decref(paths->responsive);
}
