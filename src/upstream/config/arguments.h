/* Finds secrets on a server's command line that other servers could read.
 *
 * Runtimes need /proc, so the sandbox grants it, and /proc/PID/cmdline is readable by everyone.
 * With hidepid=ptraceable, /proc shows only the processes that the reader may trace, and Landlock
 * limits those to the reader's own sandbox. The environment always needs that permission. */
#ifndef UPSTREAM_CONFIG_ARGUMENTS_H
#define UPSTREAM_CONFIG_ARGUMENTS_H

#include <sys/types.h>

#include "lib/base/error_list.h"
#include "upstream/config/secret_text.h"

struct upstream_config;

/* Return how surely the entry's expanded arguments contain a secret that a sandboxed server could
 * read. Unless that is SECRET_ABSENT, add an error about the argument, without the secret. node is
 * the process whose view of /proc the servers inherit, or 0 for this one. Nothing is exposed in a
 * local run, which has one user. */
enum secret_evidence arguments_check_exposure(const struct upstream_config *config, pid_t node,
                                              struct error_list *errors);

#endif
