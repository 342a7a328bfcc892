#include "lib/os/service_paths.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/array.h"

#define PRIVATE_TMP_MOUNT "*/systemd-private-*/tmp /tmp *"

static const struct {
	const char *paths;
	const char *mount; /* its line in /proc/self/mountinfo */
	const char *reason;
} obstacles[] = {
    {"/@(home|root|run/user)?(/*)", "*/inaccessible/dir /root *",
     "in a home directory, which the systemd service cannot see"},
    {"?(/var)/tmp?(/*)", PRIVATE_TMP_MOUNT,
     "in /tmp or /var/tmp, of which the systemd service has private, temporary copies"},
};

static bool has_mount(const char *pattern)
{
	FILE *mounts = fopen("/proc/self/mountinfo", "re");
	bool found = false;
	char *line = NULL;
	size_t cap = 0;

	if (mounts == NULL)
		return false;
	while (!found && getline(&line, &cap, mounts) > 0)
		found = fnmatch(pattern, line, 0) == 0;
	free(line);
	(void)fclose(mounts);
	return found;
}

const char *service_paths_find_obstacle(const char *path)
{
	for (size_t i = 0; i < ARRAY_LEN(obstacles); i++) {
		if (fnmatch(obstacles[i].paths, path, FNM_EXTMATCH) == 0 &&
		    has_mount(obstacles[i].mount))
			return obstacles[i].reason;
	}
	return NULL;
}

const char *service_paths_find_storage_obstacle(const char *path)
{
	/* A process cannot see RemoveIPC=, but our unit sets it together with PrivateTmp=. */
	if (fnmatch("/dev/shm?(/*)", path, FNM_EXTMATCH) == 0 && has_mount(PRIVATE_TMP_MOUNT))
		return "in /dev/shm, where systemd deletes the service's files when it stops";
	return service_paths_find_obstacle(path);
}
