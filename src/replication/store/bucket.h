/* The store's object index. The leading bits of an ID select one of STORE_BUCKETS buckets and then
 * a sub-bucket, which is a sorted array. Objects are therefore ordered by ID, a lookup is a short
 * search in contiguous memory, and no array is large enough for resizing to cause a stall.
 *
 * IDs are random, so sub-buckets fill evenly: about 122 entries each at one million objects.
 * Non-random IDs affect only performance.
 *
 * A bucket is also the unit of comparison and transfer. Its digest is a sum of hashes, which is
 * updated in constant time; computing it again detects memory corruption. Snapshots copy single
 * objects on write, because copying whole buckets retains about four times as much memory. */
#ifndef REPLICATION_STORE_BUCKET_H
#define REPLICATION_STORE_BUCKET_H

#include <stdint.h>

#include "replication/store/part.h"

enum { SUB_BUCKETS = 8 }; /* per bucket; more would waste memory in an empty store */

/* An entry in the store's object index. The cached ID prefix lets most comparisons avoid
 * dereferencing the object. */
struct sub_bucket_item {
	uint64_t prefix;       /* first eight bytes of the ID, big-endian */
	struct object *object; /* owned */
};

/* A sorted array of the store objects whose IDs share their leading 13 bits. */
struct sub_bucket {
	struct sub_bucket_item *items; /* sorted by ID; owned */
	uint32_t n;                    /* number of items */
	uint32_t cap;                  /* capacity of items */
	int64_t due_ms; /* lower bound on the next expiry; INT64_MAX if nothing expires */
};

/* The store objects whose IDs share their leading 10 bits. Each bucket has its own digest and is
 * encoded as one snapshot chunk. */
struct bucket {
	uint64_t digest;        /* sum of the objects' digests */
	uint64_t changed_index; /* log index of the last change */
	/* indexed by the next three bits of the ID */
	struct sub_bucket sub_buckets[SUB_BUCKETS];
};

/* Return the index, within its bucket, of the sub-bucket that id belongs to. */
unsigned sub_bucket_of(const struct session_id *id);

/* Return the index of the first item whose ID is greater than or equal to id, using binary search.
 * Sets *ret_found to whether it is an exact match. */
uint32_t sub_bucket_search(const struct sub_bucket *sub_bucket, const struct session_id *id,
                           bool *ret_found);

/* Return the object with the given ID in bucket b, or NULL if there is none. */
struct object *bucket_find(const struct bucket *b, const struct session_id *id);

/* Insert object o, whose ID must not be in use. Returns ST_OK and takes ownership, or ST_NOMEM. */
CHECKED enum status bucket_add(struct bucket *b, struct object *o);

/* Remove object o, which must be in the bucket, without freeing it. */
void bucket_remove(struct bucket *b, const struct object *o);

/* Compare two items by object ID, with a result like memcmp(). They must come from sub-buckets that
 * cover the same ID range. */
int sub_bucket_compare(const struct sub_bucket_item *a, const struct sub_bucket_item *b);

/* Empty a bucket by calling release on each object and freeing the sub-bucket arrays. Safe on a
 * zeroed bucket. */
void bucket_close(struct bucket *b, void (*release)(struct object *o));

#endif
