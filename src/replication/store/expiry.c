#include "replication/store/expiry.h"

#include "replication/store/internal.h"

enum { ALL_SUB_BUCKETS = STORE_BUCKETS * SUB_BUCKETS };

static struct sub_bucket *sub_bucket_at(const struct store *s, unsigned at)
{
	return &s->buckets[at / SUB_BUCKETS].sub_buckets[at % SUB_BUCKETS];
}

/* Scan a sub-bucket from scan->pos and return the number of expired objects found. A scan from
 * start to end also updates its expiry bound. */
static size_t scan_sub_bucket(struct sub_bucket *sub_bucket, struct expiry_scan *scan,
                              int64_t now_ms, struct expiry *list, size_t max)
{
	const bool from_start = scan->pos == 0;
	int64_t due_ms = INT64_MAX;
	size_t n = 0;

	for (; scan->pos < sub_bucket->n; scan->pos++) {
		const struct object *o = sub_bucket->items[scan->pos].object;
		const struct object_ops *ops = object_ops_of(o->kind);
		int64_t due = object_due_ms(o);

		due_ms = due < due_ms ? due : due_ms;
		if (due > now_ms)
			continue;
		if (n == max)
			return n;
		list[n].id = o->id;
		list[n].active_ms = ops->version(o).active_ms;
		list[n++].revision = ops->version(o).revision;
	}
	if (from_start)
		sub_bucket->due_ms = due_ms;
	scan->pos = 0;
	scan->sub_bucket = (scan->sub_bucket + 1) % ALL_SUB_BUCKETS;
	return n;
}

size_t store_scan_expired(struct store *s, struct expiry_scan *scan, int64_t now_ms, size_t steps,
                          struct expiry *list, size_t max)
{
	size_t n = 0;
	unsigned sub_buckets;

	for (sub_buckets = 0; sub_buckets < ALL_SUB_BUCKETS && steps > 0 && n < max;
	     sub_buckets++) {
		struct sub_bucket *sub_bucket = sub_bucket_at(s, scan->sub_bucket);
		size_t cost = 1;

		if (sub_bucket->due_ms <= now_ms) {
			cost += sub_bucket->n;
			n += scan_sub_bucket(sub_bucket, scan, now_ms, list + n, max - n);
		} else {
			scan->pos = 0;
			scan->sub_bucket = (scan->sub_bucket + 1) % ALL_SUB_BUCKETS;
		}
		steps -= cost < steps ? cost : steps;
	}
	return n;
}

int64_t store_next_expiry(const struct store *s)
{
	int64_t due_ms = INT64_MAX;
	unsigned i;

	for (i = 0; i < ALL_SUB_BUCKETS; i++) {
		if (sub_bucket_at(s, i)->due_ms < due_ms)
			due_ms = sub_bucket_at(s, i)->due_ms;
	}
	return due_ms;
}
