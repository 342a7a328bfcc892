/* Installs the package of a sandboxed npx or uvx upstream once per node, so that its instances
 * share one read-only copy and need no resident launcher. See doc/guides/sandbox.md.
 *
 *   IDLE -> FINDING -> [WAITING -> [DOWNLOADING -> CLEARING ->] INSTALLING -> COMMITTING ->] IDLE
 *
 * DOWNLOADING and INSTALLING run the package manager in the sandbox, and the others the helper of
 * store.h. An install script can read whatever its package manager can. If the host has registry
 * credentials, they therefore go only to DOWNLOADING, which runs no code of a package. CLEARING
 * leaves just its cache, from which INSTALLING works offline.
 *
 * After a failure, the sequence is repeated with backoff. An update takes the same steps
 * while the current version stays in use. HTTP thread only.
 *
 * Sharing the package manager's cache instead would let one user alter another's code. */
#ifndef UPSTREAM_PACKAGE_PACKAGE_H
#define UPSTREAM_PACKAGE_PACKAGE_H

#include <stdint.h>

#include "upstream/config/config.h"
#include "upstream/core/state.h"

struct package;
struct package_set;
struct package_version;
struct upstream_stats;

/* Create the state for upstream_set.packages. */
struct package_set *package_set_new(void);
/* Start the steps that are due, and prune unused versions. Call about ten times per second. */
void package_set_tick(struct upstream_set *set, int64_t now_ms);
/* Kill the processes of all steps. */
void package_set_close(struct upstream_set *set);
/* Free the state, after the upstreams. Accepts NULL. */
void package_set_free(struct package_set *packages);

/* Have the upstream with this name install its package again. ticket must be positive and
 * larger than all earlier ones; upstream_package_stats.updated reaches it when the attempt has
 * ended. Does nothing if there is no such upstream, or if it has no package. */
void package_set_request_update(struct upstream_set *set, const char *name, uint64_t ticket);

/* Create the state for up->package. */
struct package *package_new(struct upstream *up);
/* Free it. No step may be running. Accepts NULL. */
void package_free(struct package *package);
/* Apply the upstream's settings. Call whenever they or up->removed have changed. */
void package_configure(struct package *package);
/* Stop installing until package_configure(), but keep a complete installation. */
void package_suspend(struct package *package);
/* Before freeing the package of a trial, have its installation deleted unless it is in use. */
void package_abandon(const struct package *package);

/* Return whether a process can start now, which is always so if nothing has to be installed. */
bool package_is_ready(const struct package *package);
/* Return whether new processes run from a shared installation. */
bool package_is_installed(const struct package *package);
/* Return why the package is missing until the next attempt, or NULL if there is no such failure. */
const char *package_failure(const struct package *package);
/* Return how the host's Node.js is too old for the installation, or NULL if it is not known to be.
 */
const char *package_old_nodejs(const struct package *package);
#define PACKAGE_NODEJS_FIX "install a newer Node.js on that host"
/* Return the access of new processes to the installation, which is empty if there is none. */
struct package_access package_current_access(const struct package *package);
/* Repeat a failed installation without further delay, because its credentials have changed. */
void package_retry(struct package *package);
/* Check soon that the installation still exists, because a process failed to start. */
void package_verify(struct package *package);
/* Return whether a new version has replaced another since the last call. */
bool package_take_change(struct package *package);
/* Fill in stats->package. */
void package_get_stats(const struct package *package, struct upstream_stats *stats);

/* Prepare the start of a process. Returns NULL if the upstream's own command line applies.
 * Otherwise fills in ret_argv and *ret_access with borrowed strings, and returns the current
 * version, which stays on disk until package_version_release(). */
struct package_version *package_acquire(struct package *package,
                                        char *ret_argv[UPSTREAM_ARGS_MAX + 1],
                                        struct package_access *ret_access);
/* Release a version. Accepts NULL. */
void package_version_release(struct package_version *version);

#endif
