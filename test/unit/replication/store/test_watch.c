/* Tests for watches: a watcher is notified of changes to its object once per loop iteration. */
#include "replication/store/watch.h"

#include <string.h>

#include "replication/store/snapshot.h"
#include "steps.h"
#include "testing.h"

static const struct session_attrs default_attrs;

struct watcher {
	struct watch watch;
	unsigned notifications;
	/* if not NULL, the callback signals another change on this set */
	struct watch_table *retrigger;
};

static void on_change(struct watch *w)
{
	struct watcher *watcher = CONTAINER_OF(w, struct watcher, watch);

	watcher->notifications++;
	if (watcher->retrigger != NULL)
		watch_table_mark_changed(watcher->retrigger, &w->id);
}

static void add_watcher(struct watch_table *w, struct watcher *watcher, unsigned session)
{
	memset(watcher, 0, sizeof *watcher);
	watcher->watch.id = make_id(session);
	watcher->watch.on_change = on_change;
	watch_table_add(w, &watcher->watch);
}

static struct store *new_watched_store(struct watch_table **ret)
{
	struct store *s = new_store();

	assert_int_equal(watch_table_new(ret), ST_OK);
	store_set_watches(s, *ret);
	return s;
}

static void teardown(struct store *s, struct watch_table *w)
{
	store_free(s);
	watch_table_free(w);
}

static struct store_reply delete_session(struct store *s, unsigned session)
{
	const struct command_header header = header_at(1);
	const struct session_id id = make_id(session);
	struct buf b;

	buf_init(&b, 1024);
	command_delete(&b, &header, &id);
	return apply(s, &b);
}

TEST(watcher_is_notified_once_per_iteration)
{
	const struct command_key key = make_key("k");
	struct watch_table *w;
	struct store *s = new_watched_store(&w);
	struct watcher first;
	struct watcher second;

	add_watcher(w, &first, 1);
	add_watcher(w, &second, 2);
	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	assert_int_equal(put_key(s, 1, &key).result, RESULT_OK);
	assert_int_equal(first.notifications, 0); /* notification is deferred */
	assert_true(watch_table_has_pending(w));
	watch_table_dispatch(w, 9);
	assert_int_equal(first.notifications, 1);
	assert_int_equal(second.notifications, 0);
	assert_false(watch_table_has_pending(w));
	assert_int_equal(delete_session(s, 1).result, RESULT_OK);
	watch_table_dispatch(w, 9);
	assert_int_equal(first.notifications, 2);
	watch_table_remove(w, &first.watch);
	watch_table_remove(w, &first.watch);
	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	watch_table_dispatch(w, 9);
	assert_int_equal(first.notifications, 2);
	watch_table_remove(w, &second.watch);
	teardown(s, w);
}

TEST(notification_beyond_budget_stays_pending)
{
	struct watch_table *w;
	struct store *s = new_watched_store(&w);
	struct watcher watcher;

	add_watcher(w, &watcher, 1);
	watcher.retrigger = w;
	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	watch_table_dispatch(w, 1);
	assert_int_equal(watcher.notifications, 1);
	assert_true(watch_table_has_pending(w));
	watch_table_remove(w, &watcher.watch);
	assert_false(watch_table_has_pending(w));
	teardown(s, w);
}

TEST(rejected_command_does_not_notify)
{
	const struct command_key key = make_key("k");
	struct watch_table *w;
	struct store *s = new_watched_store(&w);
	struct watcher watcher;

	add_watcher(w, &watcher, 1);
	assert_int_equal(put_key(s, 1, &key).result, RESULT_NOT_FOUND);
	assert_false(watch_table_has_pending(w));
	watch_table_remove(w, &watcher.watch);
	teardown(s, w);
}
