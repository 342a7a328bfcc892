/* The launcher's part in the cgroups that upstream/process/cgroup_tree.h describes, and access to
 * their control files (Documentation/admin-guide/cgroup-v2.rst in Linux). */
#ifndef UPSTREAM_SANDBOX_CGROUP_H
#define UPSTREAM_SANDBOX_CGROUP_H

#include <stdint.h>

#include "lib/base/status.h"

struct sandbox_policy;

/* Where the cgroup v2 hierarchy must be mounted. */
#define CGROUP_MOUNT "/sys/fs/cgroup"

/* Write text to the control file dir/name. Returns false with errno set on failure. It can wait for
 * a host-wide kernel lock, so an event loop must not call it. */
bool cgroup_write(const char *dir, const char *name, const char *text);
/* Write a decimal number like cgroup_write(). */
bool cgroup_write_number(const char *dir, const char *name, uint64_t value);
/* Return the number that follows key at the start of a line of dir/name, or 0 if there is none. key
 * includes the separating space, and is empty for a file that has a single value. */
uint64_t cgroup_read_number(const char *dir, const char *name, const char *key);

/* Move the launcher into a new cgroup below policy->cgroup, which is created and given its limits
 * as needed. Does nothing if that is NULL. Returns false with errno set on failure. */
CHECKED bool cgroup_join(const struct sandbox_policy *policy);
/* Return a borrowed descriptor that has POLLPRI once the kernel has refused the launcher's owner a
 * process or thread since cgroup_join(), or -1 if the launcher has joined no cgroup. */
int cgroup_refusal_fd(void);
/* Explain that refusal on stderr. */
void cgroup_report_refusal(void);

#endif
