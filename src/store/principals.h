/* How many sessions each principal has, for the limit of one. Follows from the sessions: no part of
 * the digest or of images.
 *
 * A hash table by the principals' names, each bucket a sorted array: 16 bytes for a principal, and
 * with a million of them no array is so long that growing it holds up a command. */
#ifndef STORE_PRINCIPALS_H
#define STORE_PRINCIPALS_H

#include <stddef.h>
#include <stdint.h>

#include "base/status.h"

struct object;

enum { PRINCIPAL_BUCKETS = 256 };

struct principal_count {
	uint64_t hash;     /* of its name, which it is known by */
	uint32_t sessions; /* that it has; never 0 */
};

struct principal_bucket {
	struct principal_count *items; /* in order of the hashes; owned */
	uint32_t n;                    /* items */
	uint32_t cap;                  /* allocated */
};

struct principals {
	struct principal_bucket buckets[PRINCIPAL_BUCKETS]; /* by the last bits of the hash */
};

/* An object comes, or goes: only sessions that belong to somebody are counted. ST_NOMEM: as
 * before. */
CHECKED enum status principals_add(struct principals *p, const struct object *o);
void principals_remove(struct principals *p, const struct object *o);

/* Sessions of the principal with this name; of nobody (""): 0. */
uint32_t principals_sessions(const struct principals *p, const uint8_t *name, size_t len);

/* Works on a zeroed one. */
void principals_close(struct principals *p);

#endif
