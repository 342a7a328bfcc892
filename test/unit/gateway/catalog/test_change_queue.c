/* Tests for the merging and fair ordering of change notifications. */
#include "testing.h"

#include "gateway/catalog/change_queue.h"
#include "lib/base/buf.h"

static void add_uris(struct change_queue *queue, int session, int count)
{
	for (int i = 0; i < count; i++)
		change_queue_add(queue, json_pack("{s:o, s:i}", "uri", json_sprintf("x://%d", i),
		                                  "session", session));
}

/* Take batches until the queue is empty, and return all of their changes. */
static json_t *take_all(struct change_queue *queue)
{
	json_t *changes = json_array();

	while (!change_queue_is_empty(queue)) {
		struct buf text;
		json_t *event;

		buf_init(&text, SIZE_MAX);
		change_queue_take(queue, &text);
		assert_true(text.len <= CHANGE_BATCH_BYTES_MAX);
		event = json_loadb((const char *)text.base, text.len, 0, NULL);
		assert_int_equal(json_array_extend(changes, json_object_get(event, "changes")), 0);
		json_decref(event);
		buf_close(&text);
	}
	change_queue_clear(queue);
	return changes;
}

TEST(change_waits_one_turn_of_each_source)
{
	enum { NOISY = 20, URIS = 200 };
	struct change_queue queue = {.sources = NULL};
	json_t *changes;
	for (int round = 0; round < 3; round++) {
		for (int session = 1; session <= NOISY; session++)
			add_uris(&queue, session, URIS);
	}
	add_uris(&queue, NOISY + 1, 1);
	change_queue_add(&queue, json_pack("{s:s, s:i}", "list", "tools", "session", 1));
	changes = take_all(&queue);
	assert_int_equal(json_array_size(changes), NOISY * URIS + 2);
	assert_int_equal(
	    json_integer_value(json_object_get(json_array_get(changes, NOISY), "session")),
	    NOISY + 1);
	assert_non_null(json_object_get(json_array_get(changes, NOISY + 1), "list"));
	json_decref(changes);
}

TEST(excess_uris_become_a_change_of_all_resources)
{
	struct change_queue queue = {.sources = NULL};
	json_t *expected = json_pack("[{s:i, s:b}]", "session", 1, "resources", true);
	json_t *changes;
	add_uris(&queue, 1, CHANGE_QUEUE_URIS_MAX + 1);
	changes = take_all(&queue);
	assert_true(json_equal(changes, expected));
	json_decref(changes);
	json_decref(expected);
}

TEST(other_notifications_are_bounded_but_not_merged)
{
	struct change_queue queue = {.sources = NULL};
	json_t *changes;
	for (int i = 0; i <= CHANGE_QUEUE_METHODS_MAX; i++)
		change_queue_add(&queue, json_pack("{s:s, s:i}", "method", "x", "session", 1));
	change_queue_add(&queue, json_pack("{s:s, s:i}", "method", "x", "session", 2));
	changes = take_all(&queue);
	assert_int_equal(json_array_size(changes), CHANGE_QUEUE_METHODS_MAX + 1);
	json_decref(changes);
}
