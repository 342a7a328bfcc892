/* Tests for comparing replicas by digest and for detecting memory corruption. */
#include "replication/store/digest_checkpoint.h"

#include <string.h>

#include "replication/store/limits.h"
#include "steps.h"
#include "store_digests.h"
#include "testing.h"

static const struct session_attrs default_attrs;

TEST(checkpoint_identifies_divergent_bucket)
{
	struct store *a = new_store();
	struct store *b = new_store();
	const struct command_key key = make_key("k");
	const struct session_id id = make_id(2);
	unsigned differ = 0;
	uint64_t first;
	uint64_t saved;
	unsigned i;

	for (i = 0; i < 50; i++) {
		saved = steps_seq;
		assert_int_equal(create(a, i, &default_attrs).result, RESULT_OK);
		assert_int_equal(put_key(a, i, &key).result, RESULT_OK);
		steps_seq = saved;
		assert_int_equal(create(b, i, &default_attrs).result, RESULT_OK);
		assert_int_equal(put_key(b, i == 2 ? 2 : i, &key).result, RESULT_OK);
	}
	assert_int_equal(take_checkpoint(a).result, RESULT_OK);
	assert_int_equal(take_checkpoint(b).result, RESULT_OK);
	first = store_index(a);
	assert_true(store_find_checkpoint(a, first)->digest ==
	            store_find_checkpoint(b, first)->digest);
	saved = steps_seq;
	assert_int_equal(put_key(a, 2, &key).result, RESULT_OK);
	steps_seq = saved;
	assert_int_equal(put_key(b, 3, &key).result, RESULT_OK);
	assert_int_equal(take_checkpoint(a).result, RESULT_OK);
	assert_int_equal(take_checkpoint(b).result, RESULT_OK);
	for (i = 0; i < STORE_BUCKETS; i++)
		differ +=
		    store_last_checkpoint(a)->buckets[i] != store_last_checkpoint(b)->buckets[i];
	assert_int_equal(differ, 2);
	assert_true(store_last_checkpoint(a)->buckets[store_bucket_of(&id)] !=
	            store_last_checkpoint(b)->buckets[store_bucket_of(&id)]);
	/* Looking up an evicted checkpoint returns NULL rather than a different checkpoint. */
	for (i = 0; i < DIGEST_CHECKPOINTS_MAX; i++)
		assert_int_equal(take_checkpoint(a).result, RESULT_OK);
	assert_null(store_find_checkpoint(a, first));
	assert_null(store_find_checkpoint(a, 0));
	store_free(a);
	store_free(b);
}

TEST(checkpoint_records_preceding_index_and_digest)
{
	struct store *s = new_store();
	uint64_t digest;
	uint64_t index;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	index = store_index(s);
	digest = store_digest(s);
	assert_int_equal(take_checkpoint(s).result, RESULT_OK);
	assert_true(store_last_checkpoint(s)->state_index == index);
	assert_true(store_last_checkpoint(s)->state_digest == digest);
	assert_true(store_digest(s) != digest);
	store_free(s);
}

TEST(digest_covers_key_revisions)
{
	static const unsigned orders[2][3] = {{0, 1, 2}, {1, 0, 2}};
	static const char *const names[] = {"x", "y", "z"};
	struct store *stores[2];
	unsigned i;
	unsigned k;

	for (i = 0; i < 2; i++) {
		stores[i] = new_store();
		steps_seq = 100;
		assert_int_equal(create(stores[i], 1, &default_attrs).result, RESULT_OK);
		for (k = 0; k < 3; k++) {
			const struct command_key key = make_key(names[orders[i][k]]);

			assert_int_equal(put_key(stores[i], 1, &key).result, RESULT_OK);
		}
	}
	assert_true(store_bytes(stores[0]) == store_bytes(stores[1]));
	assert_true(store_digest(stores[0]) != store_digest(stores[1]));
	store_free(stores[0]);
	store_free(stores[1]);
}

struct corruption_report {
	struct session_id id;
	unsigned mismatches;
};

static void record_mismatch(void *arg, const struct object_digests *object)
{
	struct corruption_report *found = arg;

	if (object->digest == object->recomputed)
		return;
	found->mismatches++;
	found->id = object->id;
}

TEST(flipped_bit_is_traced_to_its_session)
{
	struct store *s = new_store();
	const struct command_key key = make_key("k");
	const struct session_id id = make_id(30);
	struct corruption_report found = {.mismatches = 0};
	struct value_view value;
	unsigned bad_buckets = 0;
	unsigned i;
	uint8_t *bit;

	for (i = 0; i < 50; i++) {
		assert_int_equal(create(s, i, &default_attrs).result, RESULT_OK);
		assert_int_equal(put_key(s, i, &key).result, RESULT_OK);
	}
	assert_int_equal(store_get_value_view(s, &id, key.bytes, key.len, &value), ST_OK);
	memcpy(&bit, &value.bytes, sizeof bit);
	*bit ^= 4;
	for (i = 0; i < STORE_BUCKETS; i++) {
		if (store_bucket_recompute_digest(s, i) == store_bucket_digest(s, i))
			continue;
		bad_buckets++;
		store_bucket_visit(s, i, record_mismatch, &found);
	}
	assert_int_equal(bad_buckets, 1);
	assert_int_equal(found.mismatches, 1);
	assert_memory_equal(&found.id, &id, sizeof id);
	store_free(s);
}
