#include "upstream/auth/write_paths.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/os/path_io.h"
#include "lib/os/regular_file.h"

enum { LINKS_MAX = 40 };

/* A path_io_fn that appends "\nPLACE/" for the canonical form of each place that the lookup of path
 * passes. The last one is not enough, because a link can lead out of a writable directory. */
static int list_places(const char *path, int option, struct buf *b)
{
	char whole[PATH_MAX];
	unsigned n_links = 0;
	size_t end = 0;

	(void)option;
	if (snprintf(whole, sizeof whole, "%s%s", path[0] == '/' ? "" : "./", path) >= PATH_MAX)
		return ENAMETOOLONG;
	while (whole[end] != '\0') {
		const size_t start = end + strspn(whole + end, "/");
		char target[PATH_MAX] = "";
		char next[PATH_MAX];

		end = start + strcspn(whole + start, "/");
		(void)snprintf(next, sizeof next, "%.*s", (int)end, whole);
		if (readlink(next, target, sizeof target - 1) < 0) {
			if (errno != EINVAL || realpath(next, target) == NULL)
				return errno;
			buf_printf(b, "\n%s/", target);
			continue;
		}
		if (++n_links > LINKS_MAX)
			return ELOOP;
		if (snprintf(next, sizeof next, "%.*s%s%s", target[0] == '/' ? 0 : (int)start,
		             whole, target, whole + end) >= PATH_MAX)
			return ENAMETOOLONG;
		memcpy(whole, next, strlen(next) + 1);
		end = 0;
	}
	return 0;
}

const char *write_paths_check(const char *record, const json_t *granted, const char *path)
{
	AUTO_BUF grants = buf_with_limit(SIZE_MAX);
	AUTO_BUF places = buf_with_limit(SIZE_MAX);
	const char *cause;
	const enum status st =
	    record == NULL ? ST_NOT_FOUND : regular_file_read(record, &grants, &cause);
	int error;

	if (st == ST_NOT_FOUND && json_array_size(granted) == 0)
		return NULL;
	for (size_t i = 0; i < json_array_size(granted); i++) {
		const char *written = json_string_value(json_array_get(granted, i));
		char *canonical = path_io_realpath(written);

		if (canonical == NULL && errno != ENOENT && errno != EACCES)
			return "cannot tell whether a sandbox can write to it; check that all "
			       "\"write\" paths respond";
		buf_printf(&grants, "\n%s", canonical == NULL ? written : canonical);
		free(canonical);
	}
	if ((st != ST_OK && st != ST_NOT_FOUND) || buf_text(&grants) == NULL)
		return "cannot tell whether a sandbox can write to it; check upstream_home_dir";
	error = path_io_run(list_places, path, 0, &places);
	if (error != 0 || buf_text(&places) == NULL)
		return path_io_strerror(path, error != 0 ? error : ENOMEM);
	for (char *rest = (char *)grants.base; rest != NULL;) {
		const char *grant = strsep(&rest, "\n");
		char prefix[PATH_MAX + 2];

		(void)snprintf(prefix, sizeof prefix, "\n%s/",
		               strcmp(grant, "/") == 0 ? "" : grant);
		if (grant[0] == '/' &&
		    memmem(places.base, places.len, prefix, strlen(prefix)) != NULL)
			return "it is in a current or former \"write\" path of a sandbox, where "
			       "users may replace it; move it elsewhere";
	}
	return NULL;
}
