/* Starts the processes of stdio upstreams, with the policy that the launcher
 * (upstream/sandbox/sandbox.h) applies to them. See doc/guides/sandbox.md.
 *
 * Implicit grants cover the lib directory beside each bin directory in PATH, and the prefix
 * above a program's bin directory, without the private files in its etc. A script's project is
 * the nearest directory with package.json or pyproject.toml. In a private location, a CA
 * variable grants only PEM certificates.
 *
 * Landlock has no deny rules, so a directory that contains a protected path is granted entry by
 * entry.
 *
 * The process that lists an upstream's tools has a home of its own, and never serves a client.
 * JAVA_TOOL_OPTIONS points Java at HOME and TMPDIR. */
#ifndef UPSTREAM_PROCESS_CONFINEMENT_H
#define UPSTREAM_PROCESS_CONFINEMENT_H

#include <stdint.h>

#include "lib/base/json.h"
#include "lib/base/status.h"
#include "lib/os/subprocess.h"
#include "upstream/core/state.h"

struct confinement;
struct homes;
struct subprocess;
struct upstream_file;

/* Create the state for upstream_set.confinement. */
struct confinement *confinement_new(void);
/* Free it, after confinement_close() if the set was started. Accepts NULL. */
void confinement_free(struct confinement *confinement);

/* Hide the secret files that a loaded file refers to from all processes that start from now on.
 * Returns ST_OK or ST_NOMEM. */
CHECKED enum status confinement_protect_secrets(struct confinement *confinement,
                                                const struct upstream_file *file);

/* Return those files as the keys of a borrowed object, or NULL if no file has been loaded. */
const json_t *confinement_secret_files(const struct confinement *confinement);

/* Return what the node knows about its homes (homes.h), borrowed. A trial shares that. */
struct homes *confinement_homes(const struct upstream_set *set);

/* Start a process for owner like subprocess_start(), without input, and inside the sandbox if
 * the upstream has one. A failure to set up the sandbox or to execute the command then appears as
 * an exit with the cause on stderr. A container that the command runs is removed after the process
 * exits (container.h). config->program must be NULL. */
CHECKED enum status confinement_spawn(const struct upstream *up, struct instance_owner owner,
                                      const struct subprocess_config *config,
                                      const struct subprocess_ops *ops, struct subprocess **ret,
                                      char errmsg[SUBPROCESS_ERRMSG_MAX]);

struct registry_settings;

/* Start a package manager likewise, with these settings. It can write config->dir. */
CHECKED enum status confinement_spawn_installer(const struct upstream *up,
                                                const struct registry_settings *settings,
                                                const struct subprocess_config *config,
                                                const struct subprocess_ops *ops,
                                                struct subprocess **ret,
                                                char errmsg[SUBPROCESS_ERRMSG_MAX]);

/* Return the name of owner's entry in upstream_home_dir as a new string, or NULL if the upstream
 * has no sandbox. */
json_t *confinement_home_id(const struct upstream *up, struct instance_owner owner);
/* Return the home directory in that entry, as its running process sees it, in a new string. Returns
 * NULL if upstream_home_dir cannot be resolved. */
json_t *confinement_home_path(const struct upstream *up, const char *id);

/* Start the node's own program like confinement_spawn(), with a minimal environment and without a
 * sandbox. */
CHECKED enum status confinement_spawn_helper(const struct upstream_set *set,
                                             const struct subprocess_config *config,
                                             const struct subprocess_ops *ops,
                                             struct subprocess **ret,
                                             char errmsg[SUBPROCESS_ERRMSG_MAX]);

/* Start the launcher to pack or unpack a home (upstream/sandbox/packer.h), with its order as the
 * input. config has only the limits. */
CHECKED enum status confinement_spawn_packer(const struct upstream_set *set,
                                             const struct subprocess_config *config,
                                             const struct subprocess_ops *ops,
                                             struct bytes_view input, struct subprocess **ret,
                                             char errmsg[SUBPROCESS_ERRMSG_MAX]);

/* Return whether any upstream has a sandbox, or had one before it was removed. */
bool confinement_is_used(const struct upstream_set *set);

/* Have the next tick start a sweep of the home directories. */
void confinement_sweep_soon(struct confinement *confinement);
/* Keep the disk monitor running, and once per hour sweep the home directories
 * (sandbox_launcher_main()). now_ms is monotonic. */
void confinement_tick(struct upstream_set *set, int64_t now_ms);

/* Kill those processes if they are running. */
void confinement_close(struct confinement *confinement);

#endif
