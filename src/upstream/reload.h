/* Loads the upstream configuration file into a set, and applies its changes while the node runs.
 * Upstreams whose entries are unchanged keep running. See "Reloading" in
 * doc/reference/servers.md. */
#ifndef UPSTREAM_RELOAD_H
#define UPSTREAM_RELOAD_H

#include "lib/base/buf.h"
#include "lib/base/status.h"
#include "upstream/core/options.h"
#include "upstream/upstream.h"

struct queue;
struct upstream;
struct upstream_file;
struct upstream_reload;
struct upstream_set;

/* Create the state for upstream_set.reload. */
struct upstream_reload *upstream_reload_new(void);
/* Free the state. Accepts NULL. */
void upstream_reload_free(struct upstream_reload *reload);

/* Parse a loaded file, hide the secrets that it names from the sandbox, and fill the empty queue
 * upstreams with one for each usable entry. Returns the errors of upstream_file_parse(). */
CHECKED enum status upstream_set_parse(struct upstream_set *set, struct upstream_file *file,
                                       struct queue *upstreams, char reason[UPSTREAM_REASON_MAX]);
/* Load the file into a new set. Returns the errors of upstream_set_open(). */
CHECKED enum status upstream_set_load(struct upstream_set *set, char reason[UPSTREAM_REASON_MAX]);
/* Instead, record that the file could not be loaded, with the message cause. */
void upstream_set_mark_unloaded(struct upstream_set *set, const char *cause);

/* Put a borrowed document (upstream/document.h) in force in a started set. Relative paths start at
 * the node's own file. Calls in flight finish. Returns ST_OK, even if some entries are skipped, or
 * the error that upstream_set_find_config_error() then describes.
 *
 * Unless committed is set, an invalid entry or document leaves its predecessor in force. If it is
 * set, such an entry is not served. A committed document that is invalid, or NULL because it cannot
 * be read, withdraws all upstreams. */
enum status upstream_set_apply(struct upstream_set *set, json_t *document, bool committed);
/* Report why the node's own file cannot be read, until the next upstream_set_apply(). */
void upstream_set_report_file_error(struct upstream_set *set, const char *cause);
/* Return the document that was last loaded or applied, borrowed, or NULL if there is none. */
json_t *upstream_set_document(const struct upstream_set *set);
/* While held is true, install no package and start no process or HTTP session; a call that needs
 * one fails without running. Trials are not held. */
void upstream_set_hold(struct upstream_set *set, bool held);
/* Return whether the set, which may be NULL, is held, so that its settings may be outdated. */
bool upstream_set_is_held(const struct upstream_set *set);

/* Return true if the file has not been usable since upstream_set_open_unloaded(). */
bool upstream_set_is_unloaded(const struct upstream_set *set);

/* Return true, with the first cause in ret, if the file, one of its entries or a token file could
 * not be loaded at the last attempt. The message contains no secrets. */
bool upstream_set_find_config_error(const struct upstream_set *set, char ret[UPSTREAM_REASON_MAX]);

/* Return the definitions in force as canonical JSON text, or NULL if there are none. It is valid
 * until the next tick. Variables are not expanded and recognized secrets are removed, so that nodes
 * with different credentials have the same text. It may still contain other secrets. */
const char *upstream_set_definitions(const struct upstream_set *set);

/* Read all entries again if one needed a file that has arrived or may respond now, and look for
 * other repairs (upstream/repair.h). Call it on every tick. */
void upstream_set_retry_files(struct upstream_set *set);

/* Put changed credential files in force (config/rotation.h). Call it on every tick. */
void upstream_set_rotate_credentials(struct upstream_set *set);

/* Return a new object with rotation_common_contents() by upstream. It contains secrets. */
json_t *upstream_set_credential_files(const struct upstream_set *set);

/* Put secrets in force as upstream_set_options.shared_secrets. The object must outlive the set's
 * use. Change it in place, because trials share it, and then call this again. Calls in flight
 * finish, and entries that lacked a secret are read again. */
void upstream_set_use_secrets(struct upstream_set *set, json_t *secrets);
/* Return ST_INVALID, with a message in reason, if an upstream in force would be invalid with this
 * value of a shared secret. Otherwise return ST_OK. */
CHECKED enum status upstream_set_check_secret(struct upstream_set *set, const char *name,
                                              const char *value, char reason[UPSTREAM_REASON_MAX]);
/* Return why an enabled entry does not use the current value of a shared secret, or NULL. The text
 * is valid until the next reload. */
const char *upstream_set_find_secret_problem(const struct upstream_set *set, const char *upstream,
                                             const char *secret);

/* Read an upstream's entry again, and replace its instances once their calls have finished. Returns
 * ST_NOT_FOUND if it has no enabled entry. If that is skipped, the cause is appended to problem. */
CHECKED enum status upstream_set_restart(struct upstream_set *set, const char *name,
                                         struct buf *problem);

/* If the upstream has begun or ceased to need a login (instance/login.h), read its entry again and
 * restart it. up stays valid, but may be marked as removed in favor of a successor. */
void upstream_apply_login(struct upstream *up);
/* Call upstream_apply_login() for every upstream of the set. */
void upstream_set_apply_logins(struct upstream_set *set);

#endif
