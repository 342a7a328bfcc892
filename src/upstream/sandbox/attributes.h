/* Supervises changes to the mode, owner and times of files, which Landlock does not restrict. */
#ifndef UPSTREAM_SANDBOX_ATTRIBUTES_H
#define UPSTREAM_SANDBOX_ATTRIBUTES_H

#include "upstream/sandbox/caller.h"

enum { DESCRIPTOR_PATH_MAX = 32 };

/* NULL-terminated lists of canonical paths. Each path includes everything below it. */
struct file_access {
	char *const *writable; /* may be NULL if there are none */
	char *const *secret;   /* cannot be granted */
};

/* Return whether the system call with this number changes a mode, an owner or times. */
bool attributes_handles(int call);
/* Perform such a call if its file is writable. */
long attributes_change(const struct caller *caller, const struct file_access *files);

/* Return whether the open file fd is writable. If not, report that action was denied. */
bool attributes_check_writable(int fd, const struct file_access *files, const char *action);
/* Format a path that leads to the open file fd, whatever happens to its name. Returns ret. */
const char *descriptor_path(int fd, char ret[DESCRIPTOR_PATH_MAX]);

#endif
