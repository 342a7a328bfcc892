/* Tests for watches: a watcher is notified of changes to its object once per loop iteration. */
#include "store/watch.h"

#include <string.h>

#include "steps.h"
#include "store/snapshot.h"
#include "testing.h"

static const struct session_attrs plain;

struct seen {
	struct watch watch;
	unsigned told;
	/* if not NULL, the callback signals another change on this set */
	struct watches *again;
};

static void tell(struct watch *w)
{
	struct seen *seen = CONTAINER_OF(w, struct seen, watch);

	seen->told++;
	if (seen->again != NULL)
		watches_note(seen->again, &w->id);
}

static void watch(struct watches *w, struct seen *seen, unsigned session)
{
	memset(seen, 0, sizeof *seen);
	seen->watch.id = id_of(session);
	seen->watch.tell = tell;
	watches_add(w, &seen->watch);
}

static struct store *watched(struct watches **ret)
{
	struct store *s = founded();

	assert_int_equal(watches_new(ret), ST_OK);
	store_set_watches(s, *ret);
	return s;
}

static void done(struct store *s, struct watches *w)
{
	store_free(s);
	watches_free(w);
}

static struct store_answer drop(struct store *s, unsigned session)
{
	const struct command_head head = head_at(1);
	const struct session_id id = id_of(session);
	struct buf b;

	buf_init(&b, 1024);
	command_delete(&b, &head, &id);
	return apply(s, &b);
}

TEST(each_change_is_told_once_a_turn_to_who_watches_it)
{
	const struct command_key key = key_of("k");
	struct watches *w;
	struct store *s = watched(&w);
	struct seen first;
	struct seen second;

	watch(w, &first, 1);
	watch(w, &second, 2);
	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	assert_int_equal(put(s, 1, &key).result, RESULT_OK);
	assert_int_equal(first.told, 0); /* notification is deferred */
	assert_true(watches_waiting(w));
	watches_tell(w, 9);
	assert_int_equal(first.told, 1);
	assert_int_equal(second.told, 0);
	assert_false(watches_waiting(w));
	assert_int_equal(drop(s, 1).result, RESULT_OK);
	watches_tell(w, 9);
	assert_int_equal(first.told, 2);
	watches_remove(w, &first.watch);
	watches_remove(w, &first.watch);
	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	watches_tell(w, 9);
	assert_int_equal(first.told, 2);
	watches_remove(w, &second.watch);
	done(s, w);
}

TEST(who_has_not_had_his_turn_is_told_later)
{
	struct watches *w;
	struct store *s = watched(&w);
	struct seen seen;

	watch(w, &seen, 1);
	seen.again = w;
	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	watches_tell(w, 1);
	assert_int_equal(seen.told, 1);
	assert_true(watches_waiting(w));
	watches_remove(w, &seen.watch);
	assert_false(watches_waiting(w));
	done(s, w);
}

TEST(a_command_that_was_refused_is_no_change)
{
	const struct command_key key = key_of("k");
	struct watches *w;
	struct store *s = watched(&w);
	struct seen seen;

	watch(w, &seen, 1);
	assert_int_equal(put(s, 1, &key).result, RESULT_NOT_FOUND);
	assert_false(watches_waiting(w));
	watches_remove(w, &seen.watch);
	done(s, w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(each_change_is_told_once_a_turn_to_who_watches_it),
	    cmocka_unit_test(who_has_not_had_his_turn_is_told_later),
	    cmocka_unit_test(a_command_that_was_refused_is_no_change),
	};

	return RUN_TESTS(tests);
}
