/* Helpers that create and copy stores for tests. */
#ifndef TEST_STATE_H
#define TEST_STATE_H

#include <assert.h>

#include "replication/store/archive.h"
#include "replication/store/internal.h"

/* Create an empty store that is already at the first state version, so that no upgrade command is
 * needed. The caller frees it with store_free(). */
static inline enum status test_store_new(struct store **ret)
{
	enum status st = store_new(ret);

	if (st == ST_OK)
		(*ret)->version = STATE_VERSION_FIRST;
	return st;
}

/* Copy a store by backing it up and restoring the backup, and assert that the copy matches. The
 * caller frees it with store_free(). */
static inline struct store *test_store_copy(struct store *s)
{
	const struct archive_header from = {.cluster_id = 1, .promise_max_ms = 1};
	struct archive_header head;
	struct store *copy;
	struct parse_error fault;
	enum status st;
	struct buf b;

	buf_init(&b, SIZE_MAX);
	st = archive_write(s, &from, &b);
	assert(st == ST_OK);
	st = store_new(&copy);
	assert(st == ST_OK);
	store_set_max_version(copy, store_max_version(s));
	st = archive_restore(b.base, b.len, copy, &head, &fault);
	assert(st == ST_OK);
	assert(head.index == store_index(s) && store_index(copy) == store_index(s));
	assert(store_digest(copy) == store_digest(s) && store_bytes(copy) == store_bytes(s));
	(void)st;
	buf_close(&b);
	return copy;
}

#endif
