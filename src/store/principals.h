/* Session counts by principal, used to enforce the per-principal session limit. The counts are
 * derived from the sessions and are not included in digests or snapshots.
 *
 * The hash table's buckets are sorted arrays with 16 bytes per principal. Even with a million
 * principals, the arrays are short enough that growing one does not delay a command. */
#ifndef STORE_PRINCIPALS_H
#define STORE_PRINCIPALS_H

#include <stddef.h>
#include <stdint.h>

#include "base/status.h"

struct object;

/* Number of buckets in the hash table of per-principal session counts. */
enum { PRINCIPAL_BUCKETS = 256 };

/* The number of sessions that belong to one principal. */
struct principal_count {
	uint64_t hash;     /* hash of the principal's name; the lookup key */
	uint32_t sessions; /* never 0 */
};

/* One bucket of the hash table of per-principal session counts. */
struct principal_bucket {
	struct principal_count *items; /* sorted by hash; owned */
	uint32_t n;                    /* items in use */
	uint32_t cap;                  /* items allocated */
};

/* Hash table of session counts by principal. A zeroed struct is an empty table. */
struct principals {
	/* indexed by the low bits of the hash */
	struct principal_bucket buckets[PRINCIPAL_BUCKETS];
};

/* Increment the session count of o's principal. Does nothing unless o is a session with a
 * principal. On ST_NOMEM, the table is unchanged. */
CHECKED enum status principals_add(struct principals *p, const struct object *o);

/* Decrement the session count of o's principal, undoing principals_add(). */
void principals_remove(struct principals *p, const struct object *o);

/* Return the number of sessions that belong to the named principal, or 0 if the name is empty. */
uint32_t principals_session_count(const struct principals *p, const uint8_t *name, size_t len);

/* Free the table's memory and leave it empty. Safe on a zeroed struct. */
void principals_close(struct principals *p);

#endif
