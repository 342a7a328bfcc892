/* The "sandbox" setting of stdio upstreams, and the files that a sandbox must hide. See
 * doc/guides/sandbox.md. */
#ifndef UPSTREAM_CONFIG_SANDBOX_H
#define UPSTREAM_CONFIG_SANDBOX_H

#include "lib/base/error_list.h"
#include "lib/base/json.h"
#include "lib/base/status.h"

struct upstream_config;
struct upstream_file;
struct upstream_set;

/* Read "sandbox" from the entry into config->sandbox. Adds an error if it is malformed or the
 * kernel cannot enforce it, and those of variables_expand(). */
void upstream_read_sandbox_config(struct upstream_config *config, struct error_list *errors);

/* Add the path of the file and the secret files that its entries refer to, including disabled and
 * invalid entries, as keys to the object paths. Returns ST_OK or ST_NOMEM. */
CHECKED enum status upstream_find_secret_files(const struct upstream_file *file, json_t *paths);
/* Return the key of an entry that names the file with its TLS client key, if it has one. */
const char *upstream_client_key_setting(const json_t *entry);
/* Return NULL if the credential file at path may be read again, or a static description of why
 * not. See write_paths_check(). */
const char *upstream_check_reload(const struct upstream_set *set, const char *path);

#endif
