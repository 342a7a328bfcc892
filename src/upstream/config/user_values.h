/* Per-user values in an upstream's "env" or "headers", so that each person uses their own upstream
 * account. ${user:name} is the caller's user name, ${user:secret:NAME} is a secret that the caller
 * has stored, and ${user:file:DIR} is the content of the caller's file in DIR. See
 * doc/reference/servers.md.
 *
 * On failure, these functions write a message to reason (UPSTREAM_REASON_MAX bytes). It never
 * contains a secret. */
#ifndef UPSTREAM_CONFIG_USER_VALUES_H
#define UPSTREAM_CONFIG_USER_VALUES_H

#include "lib/base/buf.h"
#include "lib/base/error_list.h"
#include "lib/base/json.h"
#include "lib/base/status.h"

struct upstream_config;

/* Return whether parts, a member of upstream_config.user_templates, has ${user:jwt}. */
bool user_values_is_signed(const json_t *parts);
/* Return whether an entry, which need not be valid, has ${user:jwt} in a header. */
bool user_values_need_signing(json_t *entry);

/* If the upstream uses ${user:jwt}, add all identity tokens to *secrets (see secrets_add()).
 * Returns false if out of memory. */
CHECKED bool user_values_hide_tokens(const struct upstream_config *config, json_t **secrets);

/* Append the value of signed parts to out, with token in the place of ${user:jwt}. */
void user_values_write_signed(const json_t *parts, struct bytes_view token, struct buf *out);

/* Return whether value, a member of "env" or "headers", refers to the caller. */
bool user_values_has_reference(const struct upstream_config *config, const json_t *value);

/* Record the variable or header called name, whose value refers to the caller, and expand its other
 * variables. Errors concern the current member. */
void user_values_add(struct upstream_config *config, const char *name, const json_t *value,
                     struct error_list *errors);

/* Check the recorded values against the rest of the upstream's settings, and read "discovery". Call
 * after "state" has been read. */
void user_values_finish_config(struct upstream_config *config, struct error_list *errors);

/* Read the user's files and return a new object with the user's variables or headers, as {NAME:
 * VALUE}. The files' contents are added to *secrets (see secrets_add()) and to the upstream's
 * personal_secrets, as are those in stored_json. That is the text of a USER_CREDENTIAL_SECRET,
 * which has every wanted secret. Returns NULL if the call must be denied. */
json_t *user_values_compute(struct upstream_config *config, const char *user,
                            const char *stored_json, json_t **secrets, char *reason);

/* Return what a user's stored credential is bound to: the upstream's URL, or its command and
 * arguments. The caller frees the result, which is NULL if they are not UTF-8. */
char *user_values_destination(const struct upstream_config *config);

/* Log a warning for each file of ${user:file:DIRECTORY} whose name is an address that is not in
 * lowercase, unless it also exists in lowercase. Blocks on the file system. */
void user_values_check_files(const struct upstream_config *config);

#endif
