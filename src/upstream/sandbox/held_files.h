/* Finds the deleted files that sandboxed processes keep on the disk, by reading proc(5).
 *
 * A file counts against the sandbox that holds it, wherever it was created. In all functions, root
 * is the canonical directory that holds all private directories, and only files that were below it
 * are considered. A process that cannot be inspected holds nothing. */
#ifndef UPSTREAM_SANDBOX_HELD_FILES_H
#define UPSTREAM_SANDBOX_HELD_FILES_H

#include <limits.h>
#include <stdint.h>
#include <sys/types.h>

/* The deleted files of one sandbox, each counted once. It starts zeroed. */
struct held_files {
	uint64_t bytes;
	uint64_t count;
	void *inodes; /* private */
};

/* Write the name of the entry of root that belongs to the sandbox of a process. Returns false if
 * the process is not in a sandbox. */
bool held_files_find_home(const char *root, pid_t pid, char ret_id[NAME_MAX + 1]);

/* Add the deleted files that a process has open. */
void held_files_add(struct held_files *files, const char *root, pid_t pid);

/* Return whether a process may hold deleted files that are not in files: in a mapping, in a socket
 * or in a thread's own descriptor table. This is much slower than held_files_add(). */
bool held_files_may_hide(const struct held_files *files, const char *root, pid_t pid);

/* Free the memory of files, which leaves it zeroed. */
void held_files_close(struct held_files *files);

#endif
