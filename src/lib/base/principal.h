/* Names of principals, which own sessions and are charged for what they use. */
#ifndef LIB_BASE_PRINCIPAL_H
#define LIB_BASE_PRINCIPAL_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "lib/base/fnv.h"

/* A session whose principal is this prefix followed by a name is charged to that name, but holds
 * the gateway's own data. No client's principal has the prefix, so no client can access it. */
#define PRINCIPAL_INTERNAL_PREFIX "internal:"

/* Number of values that principal_group() returns. */
enum { PRINCIPAL_GROUPS = 256 };

/* Return whether the len bytes at name are the principal of one person, who has an API key or an
 * OAuth token. Other principals, such as that of all anonymous clients, stand for many people. */
static inline bool principal_is_user(const char *name, size_t len)
{
	return (len > 5 && memcmp(name, "user:", 5) == 0) ||
	       (len > 6 && memcmp(name, "oauth:", 6) == 0);
}

/* Return the 32-bit FNV-1a hash of a principal. Clients cannot choose their principal. */
static inline uint32_t principal_name_hash(const char *name)
{
	return fnv32_text(FNV32_BASIS, name);
}

/* Return a number below PRINCIPAL_GROUPS by which a buffer can track its users in a fixed table, as
 * in stochastic fair queuing. It is 0 if and only if name is NULL or not a user. */
static inline uint8_t principal_group(const char *name)
{
	if (name == NULL || !principal_is_user(name, strlen(name)))
		return 0;
	return (uint8_t)(1 + principal_name_hash(name) % (PRINCIPAL_GROUPS - 1));
}

#endif
