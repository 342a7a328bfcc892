/* The list of who may sign in: a JSON array of "domain:NAME", "group:NAME" and "user:NAME", from
 * "signIn" in the access rules or from oidc_allow. A NULL list admits nobody. */
#ifndef AUTH_IDENTITY_ALLOW_LIST_H
#define AUTH_IDENTITY_ALLOW_LIST_H

#include "lib/base/json.h"

/* Return a new array of the comma-separated items of text. */
json_t *allow_list_split(const char *text);

/* Return whether list is an array of valid items. */
bool allow_list_is_valid(const json_t *list);

/* Return whether an item starts with prefix, such as "group:". */
bool allow_list_uses(const json_t *list, const char *prefix);

/* Return whether the list admits a user. email is the verified address, "" or NULL. groups is an
 * array of strings, or NULL. */
bool allow_list_admits(const json_t *list, const char *name, const char *email,
                       const json_t *groups);

#endif
