/* Listing and deleting everything that the replicated tables hold for one user. Replica's loop
 * only.
 */
#ifndef NODE_FEATURE_KEYS_OFFBOARDING_H
#define NODE_FEATURE_KEYS_OFFBOARDING_H

#include <stdint.h>

#include <jansson.h>

struct api_call;
struct store;

/* Return a new object that describes a user at the Unix time now_ms, or NULL if out of memory. It
 * has "user", "blocked", "groups", and the arrays "keys", "clients", "connections" and "secrets",
 * none of which contains a credential or its hash. */
json_t *offboarding_describe(const struct store *store, const char *user, int64_t now_ms);

/* Block a user, delete their rows, and complete the call. user must live as long as the call. If it
 * fails, repeating it finishes the work. Each node stops the user's processes when it learns of the
 * block (auth_is_blocked()). */
void offboarding_remove(struct api_call *call, const char *user);

/* Append the elements of the array `more`, which may be NULL, that the array `groups` lacks. */
void offboarding_add_groups(json_t *groups, const json_t *more);

#endif
