/* The supervisor: the parent of a sandboxed command, which performs the system calls that Landlock
 * cannot restrict. See doc/internals/decisions/0024-sandbox-supervisor.md. */
#ifndef UPSTREAM_SANDBOX_SUPERVISOR_H
#define UPSTREAM_SANDBOX_SUPERVISOR_H

#include "upstream/sandbox/destinations.h"
#include "upstream/sandbox/internal.h"

/* Enforce ruleset and fork. Returns in the child, which is then completely confined. The parent
 * supervises it and its descendants, and ends with the child's exit code or signal. It erases the
 * NULL-terminated command from its own command line. Sets destinations->files. */
void supervisor_start(struct ruleset *ruleset, struct destinations *destinations,
                      char *const *command);

#endif
