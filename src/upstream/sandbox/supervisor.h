/* The supervisor: the parent of a sandboxed command, which performs the system calls that Landlock
 * cannot restrict.
 *
 * All instances share one user ID, and Landlock ABI 2 does not restrict signals, sockets or file
 * modes. Namespaces and separate user IDs need privileges that the shipped deployments lack. The
 * launcher therefore stays, under the same Landlock rules, receives those calls through
 * seccomp_unotify(2), and performs them on copied arguments. The kernel continues a call only if no
 * check depended on memory or descriptors.
 *
 * - Only the calls in allowed_calls.c bypass the supervisor. A list of denied calls misses some,
 *   such as splice() and io_setup(), each of which can stop the node.
 * - Docker and systemd deny pidfd_getfd(), so the supervisor creates every socket and keeps a copy.
 * - Process groups are emulated, so one signal ends an instance even if its supervisor is dead.
 * - A connection to the sandbox's own port completes at once or is aborted, because a repeated SYN
 *   could reach the port's next owner. lib/base/hop_limit.h keeps nodes from connecting to it.
 * - All of a user's threads have one priority. Otherwise some could starve another that holds a
 *   directory's lock, and so stall the node.
 * - The supervisor is every process's ancestor, as Yama requires. containerd 1.6 denies
 *   process_vm_readv(), so it falls back to /proc/PID/mem. Only it can write in /proc.
 * - Kernel limits belong to the user ID, so a thread samples each user's share from /proc. Since
 *   that is always late, the node can do without epoll watches (lib/os/epoll_overflow.h).
 *   Supervising epoll_ctl() would slow every server, and would not see a watch end.
 *
 * This has been tested with Yama on Debian 12 and with RuntimeDefault on containerd 1.6, but not
 * with CRI-O, AppArmor or SELinux. */
#ifndef UPSTREAM_SANDBOX_SUPERVISOR_H
#define UPSTREAM_SANDBOX_SUPERVISOR_H

#include "upstream/sandbox/destinations.h"
#include "upstream/sandbox/internal.h"

/* Enforce ruleset and fork. Returns in the child, which is then completely confined. The parent
 * supervises it and its descendants, and ends with the child's exit code or signal, but see
 * refusal.h. It erases the NULL-terminated command from its own command line. Sets
 * destinations->files. */
void supervisor_start(struct ruleset *ruleset, struct destinations *destinations,
                      char *const *command);

#endif
