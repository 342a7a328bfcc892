/* Tests for consistency checks: message encoding, finding the majority state, and reporting
 * divergence. */
#include "replication/replica/consistency.h"

#include <string.h>

#include "../store/steps.h"
#include "replication/replica/scrub.h"
#include "store_digests.h"
#include "testing.h"

enum { MEMBERS = 3, SESSIONS = 40, ROUND_ID = 7 };

static const struct session_attrs default_attrs;
static const char *const names[] = {"erlmcp@a", "erlmcp@b", "erlmcp@c", "erlmcp@d"};

/* Create MEMBERS stores with the same sessions and a digest checkpoint. The store at index
 * `divergent` differs in one key; pass MEMBERS to make all stores equal. */
static void members_new(struct store *stores[MEMBERS], unsigned divergent)
{
	const struct command_key key = make_key("k");
	const struct command_key other = make_key("x");

	for (unsigned m = 0; m < MEMBERS; m++) {
		stores[m] = new_store();
		steps_seq = 1;
		for (unsigned i = 0; i < SESSIONS; i++) {
			assert_int_equal(create(stores[m], i, &default_attrs).result, RESULT_OK);
			assert_int_equal(
			    put_key(stores[m], i, m == divergent && i == 30 ? &other : &key).result,
			    RESULT_OK);
		}
		assert_int_equal(take_checkpoint(stores[m]).result, RESULT_OK);
	}
}

static void members_free(struct store *stores[MEMBERS])
{
	for (unsigned m = 0; m < MEMBERS; m++)
		store_free(stores[m]);
}

static void flip_value_bit(struct store *s, unsigned number)
{
	const struct command_key key = make_key("k");
	const struct session_id id = make_id(number);
	struct value_view value;
	uint8_t *bit;

	assert_int_equal(store_get_value_view(s, &id, key.bytes, key.len, &value), ST_OK);
	memcpy(&bit, &value.bytes, sizeof bit);
	*bit ^= 4;
}

static void run_full_scrub(struct scrub *s, const struct store *store)
{
	scrub_begin(s);
	while (!scrub_step(s, store, 64))
		assert_true(s->remaining < STORE_BUCKETS);
}

/* Scrub the store, encode and decode the report that member `name` would send, and add it to the
 * round. */
static void deliver_report(struct consistency_check *r, const char *name, const struct store *s)
{
	struct scrub found = {0};
	struct consistency_message m = {
	    .round = ROUND_ID, .index = r->index, .sessions = store_session_count(s)};
	struct buf b;

	run_full_scrub(&found, s);
	m.n_corrupt_buckets = found.corrupt_buckets;
	buf_init(&b, 1 << 16);
	consistency_encode_report(&b, &m, found.found, found.n_found,
	                          store_find_checkpoint(s, r->index));
	assert_int_equal(consistency_decode(b.base, b.len, &m), ST_OK);
	assert_int_equal(consistency_check_add_report(r, name, &m), ST_OK);
	buf_close(&b);
}

struct digest_list {
	struct object_digests items[SESSIONS];
	size_t n;
};

static void on_object(void *arg, const struct object_digests *o)
{
	struct digest_list *list = arg;

	list->items[list->n++] = *o;
}

static void deliver_object_digests(struct consistency_check *r, const char *name,
                                   const struct store *s, unsigned bucket)
{
	struct consistency_message m = {
	    .round = ROUND_ID, .bucket = bucket, .digest = store_bucket_digest(s, bucket)};
	struct digest_list list = {.n = 0};
	struct buf b;

	store_bucket_visit(s, bucket, on_object, &list);
	buf_init(&b, 1 << 16);
	consistency_encode_objects(&b, &m, list.items, list.n);
	assert_int_equal(consistency_decode(b.base, b.len, &m), ST_OK);
	assert_int_equal(consistency_check_add_objects(r, name, &m), ST_OK);
	buf_close(&b);
}

/* Create a consistency check round in which all members are voters and none has reported yet. */
static struct consistency_check *round_new(struct store *const stores[MEMBERS])
{
	struct consistency_check *r = consistency_check_new(ROUND_ID);

	assert_non_null(r);
	r->index = store_last_checkpoint(stores[0])->index;
	for (unsigned m = 0; m < MEMBERS; m++) {
		struct consistency_node *node = consistency_check_add_node(r, names[m], true);

		node->voter = true;
		node->raft_id = 100 + m;
	}
	return r;
}

static struct consistency_check *run_round(struct store *const stores[MEMBERS])
{
	struct consistency_check *r = round_new(stores);

	for (unsigned m = 0; m < MEMBERS; m++) {
		assert_true(consistency_check_is_waiting(r));
		deliver_report(r, names[m], stores[m]);
	}
	assert_false(consistency_check_is_waiting(r));
	consistency_check_evaluate(r);
	return r;
}

TEST(equal_members_need_no_resync)
{
	struct store *stores[MEMBERS];
	struct consistency_check *r;
	uint64_t ids[MEMBERS_MAX];

	members_new(stores, MEMBERS);
	r = run_round(stores);
	assert_true(r->equal && r->majority);
	assert_int_equal(r->compared, 3);
	assert_int_equal(r->n_buckets + r->n_findings, 0);
	for (unsigned m = 0; m < MEMBERS; m++)
		assert_false(consistency_check_needs_resync(r, &r->nodes[m]));
	assert_int_equal(consistency_check_agreeing_voters(r, ids), 3);
	assert_int_equal(ids[2], 102);
	consistency_check_free(r);
	members_free(stores);
}

TEST(divergent_member_is_reported_with_bucket_and_session)
{
	struct store *stores[MEMBERS];
	const struct session_id id = make_id(30);
	struct consistency_check *r;

	members_new(stores, 1);
	r = run_round(stores);
	assert_false(r->equal);
	assert_true(r->majority);
	assert_int_equal(r->agreeing, 2);
	assert_int_equal(r->nodes[1].outcome, CONSISTENCY_DIVERGED);
	assert_true(consistency_check_needs_resync(r, &r->nodes[1]));
	assert_false(consistency_check_needs_resync(r, &r->nodes[0]));
	assert_int_equal(r->n_buckets, 1);
	assert_int_equal(r->buckets[0], store_bucket_of(&id));
	for (unsigned m = 0; m < MEMBERS; m++)
		deliver_object_digests(r, names[m], stores[m], r->buckets[0]);
	consistency_check_compare_bucket(r, r->buckets[0]);
	assert_int_equal(r->n_findings, 1);
	assert_int_equal(r->findings[0].node, 1);
	assert_int_equal(r->findings[0].fault, OBJECT_FAULT_MISMATCH);
	assert_memory_equal(&r->findings[0].id, &id, sizeof id);
	consistency_check_free(r);
	members_free(stores);
}

TEST(changes_after_the_checkpoint_are_not_reported)
{
	struct store *stores[MEMBERS];
	const struct command_key key = make_key("later");
	struct consistency_check *r;

	members_new(stores, 1);
	r = run_round(stores);
	assert_int_equal(put_key(stores[1], 30, &key).result, RESULT_OK);
	for (unsigned m = 0; m < MEMBERS; m++)
		deliver_object_digests(r, names[m], stores[m], r->buckets[0]);
	consistency_check_compare_bucket(r, r->buckets[0]);
	assert_int_equal(r->n_findings, 0);
	consistency_check_free(r);
	members_free(stores);
}

TEST(memory_corruption_is_reported_despite_equal_digests)
{
	struct store *stores[MEMBERS];
	const struct session_id id = make_id(11);
	struct consistency_check *r;

	members_new(stores, MEMBERS);
	flip_value_bit(stores[2], 11);
	r = run_round(stores);
	assert_false(r->equal);
	assert_int_equal(r->n_buckets, 0);
	assert_int_equal(r->nodes[2].outcome, CONSISTENCY_CORRUPT);
	assert_int_equal(r->nodes[2].n_corrupt_buckets, 1);
	assert_true(consistency_check_needs_resync(r, &r->nodes[2]));
	assert_int_equal(r->n_findings, 1);
	assert_int_equal(r->findings[0].fault, OBJECT_FAULT_CORRUPT);
	assert_memory_equal(&r->findings[0].id, &id, sizeof id);
	consistency_check_free(r);
	members_free(stores);
}

TEST(no_resync_without_an_agreeing_majority)
{
	struct store *stores[MEMBERS];
	struct consistency_check *r;

	/* Two of three members are corrupted, and the third alone is not a majority. */
	members_new(stores, MEMBERS);
	flip_value_bit(stores[0], 3);
	flip_value_bit(stores[1], 4);
	r = run_round(stores);
	assert_int_equal(r->agreeing, 1);
	assert_false(r->majority || r->equal);
	for (unsigned m = 0; m < MEMBERS; m++)
		assert_false(consistency_check_needs_resync(r, &r->nodes[m]));
	consistency_check_free(r);
	members_free(stores);
}

TEST(tie_between_two_members_causes_no_resync)
{
	struct store *stores[MEMBERS];
	struct consistency_check *r;

	members_new(stores, 1);
	r = round_new(stores);
	deliver_report(r, names[0], stores[0]);
	deliver_report(r, names[1], stores[1]);
	consistency_check_evaluate(r); /* the third member has not reported */
	assert_int_equal(r->nodes[2].outcome, CONSISTENCY_NO_REPLY);
	assert_int_equal(r->compared, 2);
	assert_false(r->majority || r->equal);
	assert_false(consistency_check_needs_resync(r, &r->nodes[1]));
	consistency_check_free(r);
	members_free(stores);
}

TEST(member_without_the_checkpoint_is_not_compared)
{
	struct store *stores[MEMBERS];
	struct consistency_check *r;

	members_new(stores, MEMBERS);
	r = round_new(stores);
	r->index++;
	deliver_report(r, names[0], stores[0]);
	consistency_check_evaluate(r);
	assert_int_equal(r->nodes[0].outcome, CONSISTENCY_NO_CHECKPOINT);
	assert_int_equal(r->compared, 0);
	assert_int_equal(r->reference, SIZE_MAX);
	consistency_check_free(r);
	members_free(stores);
}

TEST(wrong_round_nonmember_and_duplicate_reports_are_dropped)
{
	struct store *stores[MEMBERS];
	struct consistency_message m = {.round = ROUND_ID + 1,
	                                .checkpoint_status = CHECKPOINT_UNAVAILABLE};
	struct consistency_check *r;

	members_new(stores, MEMBERS);
	r = round_new(stores);
	m.index = r->index;
	assert_int_equal(consistency_check_add_report(r, names[0], &m), ST_NOT_FOUND);
	m.round = ROUND_ID;
	assert_int_equal(consistency_check_add_report(r, names[3], &m), ST_NOT_FOUND);
	assert_int_equal(consistency_check_add_report(r, names[0], &m), ST_OK);
	assert_int_equal(consistency_check_add_report(r, names[0], &m), ST_NOT_FOUND);
	consistency_check_free(r);
	members_free(stores);
}

static void assert_strict_decoding(struct buf *b, enum consistency_message_type type)
{
	struct consistency_message m;

	assert_int_equal(buf_status(b), ST_OK);
	assert_int_equal(consistency_decode(b->base, b->len, &m), ST_OK);
	assert_int_equal(m.type, type);
	assert_int_equal(m.round, ROUND_ID);
	for (size_t len = 0; len < b->len; len++)
		assert_int_equal(consistency_decode(b->base, len, &m), ST_MALFORMED);
	buf_u8(b, 0);
	assert_int_equal(consistency_decode(b->base, b->len, &m), ST_MALFORMED);
	b->base[0] = 2;
	assert_int_equal(consistency_decode(b->base, b->len, &m), ST_UNSUPPORTED);
	buf_reset(b);
}

TEST(messages_round_trip_and_are_rejected_when_truncated)
{
	const struct replica_progress sync = {.applied = 9, .bytes_total = 100, .bytes_done = 40};
	const struct object_digests object = {.kind = 1, .digest = 5, .recomputed = 6};
	struct consistency_message m = {
	    .round = ROUND_ID, .index = 12, .digest = 3, .bucket = 1023};
	const uint64_t ids[] = {4, 5};
	struct buf b;

	buf_init(&b, 1 << 16);
	consistency_encode_get_report(&b, ROUND_ID, 12);
	assert_strict_decoding(&b, CONSISTENCY_MSG_GET_REPORT);
	consistency_encode_start_check(&b, ROUND_ID);
	assert_strict_decoding(&b, CONSISTENCY_MSG_START_CHECK);
	consistency_encode_get_objects(&b, ROUND_ID, 1023);
	assert_strict_decoding(&b, CONSISTENCY_MSG_GET_OBJECTS);
	consistency_encode_objects(&b, &m, &object, 1);
	assert_strict_decoding(&b, CONSISTENCY_MSG_OBJECTS);
	consistency_encode_report(&b, &m, &object, 1, NULL);
	assert_strict_decoding(&b, CONSISTENCY_MSG_REPORT);
	consistency_encode_result(&b, &m, ids, 2);
	assert_strict_decoding(&b, CONSISTENCY_MSG_RESULT);
	consistency_encode_get_progress(&b, ROUND_ID);
	assert_strict_decoding(&b, CONSISTENCY_MSG_GET_PROGRESS);
	consistency_encode_progress(&b, ROUND_ID, &sync);
	assert_int_equal(consistency_decode(b.base, b.len, &m), ST_OK);
	assert_true(m.progress.applied == 9 && m.progress.bytes_done == 40);
	assert_strict_decoding(&b, CONSISTENCY_MSG_PROGRESS);
	buf_close(&b);
}

TEST(out_of_range_fields_are_rejected)
{
	const struct replica_progress more = {.bytes_total = 1, .bytes_done = 2};
	struct consistency_message m;
	struct buf b;

	buf_init(&b, 1 << 10);
	consistency_encode_progress(&b, ROUND_ID, &more);
	assert_int_equal(consistency_decode(b.base, b.len, &m), ST_MALFORMED);
	buf_reset(&b);
	consistency_encode_get_objects(&b, ROUND_ID, STORE_BUCKETS);
	assert_int_equal(consistency_decode(b.base, b.len, &m), ST_MALFORMED);
	b.base[1] = CONSISTENCY_MSG_TYPES; /* a message type from a later release */
	assert_int_equal(consistency_decode(b.base, b.len, &m), ST_UNSUPPORTED);
	b.base[1] = 0;
	assert_int_equal(consistency_decode(b.base, b.len, &m), ST_MALFORMED);
	buf_close(&b);
}

TEST(scrub_covers_all_sessions_incrementally)
{
	struct store *stores[MEMBERS];
	struct scrub s = {0};

	members_new(stores, MEMBERS);
	run_full_scrub(&s, stores[0]);
	assert_int_equal(s.objects_checked, SESSIONS);
	assert_int_equal(s.sweeps, 1);
	assert_int_equal(s.corrupt_buckets + s.n_found, 0);
	for (unsigned i = 0; i < SESSIONS; i++)
		flip_value_bit(stores[0], i);
	run_full_scrub(&s, stores[0]);
	assert_int_equal(s.n_found, CONSISTENCY_CORRUPT_MAX);
	members_free(stores);
}
