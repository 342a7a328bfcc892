/* References to the secrets that the cluster stores, ${secret:NAME}. See "Shared secrets" in
 * doc/reference/servers.md. No I/O. */
#ifndef UPSTREAM_CONFIG_SHARED_SECRET_H
#define UPSTREAM_CONFIG_SHARED_SECRET_H

#include <ctype.h>
#include <string.h>

#include "lib/base/json.h"

/* Limits in bytes. A sealed value has to fit in one command of the store. */
enum { SHARED_SECRET_NAME_MAX = 64, SHARED_SECRET_VALUE_MAX = 32 * 1024 };

/* What shared_secret_is_valid_name() requires, for messages. */
#define SHARED_SECRET_NAME_RULE                                                                  \
	"a secret's name has up to 64 letters, digits and \"_.-\", and starts with a letter or " \
	"digit"

/* Return whether a secret may have this name. */
static inline bool shared_secret_is_valid_name(const char *name)
{
	size_t len = 0;

	while (isalnum((unsigned char)name[len]) ||
	       (len > 0 && name[len] != '\0' && strchr("_.-", name[len]) != NULL))
		len++;
	return len > 0 && len <= SHARED_SECRET_NAME_MAX && name[len] == '\0';
}

/* Return a new object that has, by a secret's name, an array with the names of the entries that
 * refer to it. Disabled entries count. The servers document is borrowed, and may be NULL. */
json_t *shared_secret_find_users(json_t *document);

#endif
