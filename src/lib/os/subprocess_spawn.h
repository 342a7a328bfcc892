/* Creates the process of a subprocess, without waiting for a program or directory that hangs. */
#ifndef LIB_OS_SUBPROCESS_SPAWN_H
#define LIB_OS_SUBPROCESS_SPAWN_H

#include "lib/os/subprocess.h"

enum {
	STDIO_FDS = 3,
	SUBPROCESS_EXIT_NOT_STARTED = 127, /* as in a shell */
};

/* Start a child in its own process group, with child_fds as descriptors 0 to 2, all others closed,
 * default signal handling and the limits of config. Returns 0, or an errno value with errmsg.
 *
 * A child that is overdue (lib/os/path_io.h) counts as started. If it fails later, it writes the
 * same message to its stderr and exits with SUBPROCESS_EXIT_NOT_STARTED. */
CHECKED int subprocess_spawn(const struct subprocess_config *config, const int child_fds[STDIO_FDS],
                             pid_t *ret, char errmsg[SUBPROCESS_ERRMSG_MAX]);

/* Why a command without a slash cannot be executed. */
#define SUBPROCESS_NOT_IN_PATH "no such program in this node's PATH"

/* Return static advice on how to install a well-known program, or NULL for any other. */
const char *subprocess_install_advice(const char *program);

#endif
