/* Tests for state watches and for event stream subscriptions over IPC. */
#include "replication/replica/ipc.h"

#include <stdlib.h>

#include "core_fixture.h"
#include "replication/store/watch.h"
#include "testing.h"

struct reply_recorder {
	struct core_fixture *node; /* if not NULL, each reply advances this node's clock by 10 ms */
	unsigned n;
	enum ipc_outcome outcome; /* outcome of the last reply */
	enum status st;
};

static void on_reply(void *arg, struct ipc_reply *reply)
{
	struct reply_recorder *h = arg;

	h->n++;
	h->outcome = reply->outcome;
	h->st = reply->st;
	if (h->node != NULL)
		h->node->now_us += (int64_t)10 * MS;
	free(reply);
}

TEST(unavailable_node_rejects_subscription)
{
	struct reply_recorder replies = {.n = 0};
	const struct ipc_ops ops = {.arg = &replies, .reply = on_reply};
	struct ipc_request *r = ipc_request_new(IPC_FOLLOW, 1, NULL, 0);
	struct state *s;
	struct ipc_server *p;
	struct core_fixture o;

	(void)core_fixture_open(&o);
	assert_int_equal(state_new(o.core, 1, &s), ST_OK);
	assert_int_equal(ipc_server_new(s, &ops, &p), ST_OK);
	assert_non_null(r);
	r->id = make_id(1);
	r->stream = 1;
	ipc_handle_request(p, r);
	assert_int_equal(replies.n, 1);
	assert_int_equal(replies.outcome, IPC_REJECTED);
	assert_int_equal(replies.st, ST_NO_LEADER);
	ipc_server_free(p);
	core_fixture_close(&o);
	state_free(s);
}

TEST(replies_to_concurrent_subscribers_are_time_sliced)
{
	struct reply_recorder replies = {.n = 0};
	const struct ipc_ops ops = {.arg = &replies, .reply = on_reply};
	struct state *s;
	struct ipc_server *p;
	struct core_fixture o;

	(void)core_fixture_open(&o);
	replies.node = &o;
	assert_int_equal(state_new(o.core, 1, &s), ST_OK);
	assert_int_equal(ipc_server_new(s, &ops, &p), ST_OK);
	for (unsigned i = 1; i <= 4; i++) {
		struct ipc_request *r = ipc_request_new(IPC_FOLLOW, i, NULL, 0);

		assert_non_null(r);
		r->id = make_id(1);
		r->stream = 1;
		r->confirm = true;
		ipc_handle_request(p, r);
	}
	/* Simulate a quorum confirming all four reads at once. */
	QUEUE_EACH (struct request, request, &o.core->requests.done, link)
		request->st = ST_OK;
	for (unsigned i = 1; i <= 4; i++) {
		o.n_sent = 0;
		(void)core_run(o.core);
		assert_int_equal(replies.n, i);
	}
	ipc_server_free(p);
	core_fixture_close(&o);
	state_free(s);
}

/* --- Watches --------------------------------------------------------------------------------- */

struct slow_watcher {
	struct watch watch;
	struct core_fixture *node;
	unsigned notifications;
};

static void on_change_slow(struct watch *w)
{
	struct slow_watcher *slow = CONTAINER_OF(w, struct slow_watcher, watch);

	slow->notifications++;
	slow->node->now_us += (int64_t)10 * MS;
}

static unsigned total_notifications(const struct slow_watcher *slow, unsigned n)
{
	unsigned sum = 0;

	while (n-- > 0)
		sum += slow[n].notifications;
	return sum;
}

TEST(slow_watch_callbacks_are_time_sliced)
{
	struct slow_watcher slow[4] = {{.notifications = 0}};
	struct state *s;
	struct core_fixture o;

	(void)core_fixture_open(&o);
	assert_int_equal(state_new(o.core, 1, &s), ST_OK);
	for (unsigned i = 0; i < 4; i++) {
		slow[i].watch = (struct watch){.id = make_id(1), .on_change = on_change_slow};
		slow[i].node = &o;
		state_watch(s, &slow[i].watch);
	}
	watch_table_mark_changed(o.core->watches, NULL);
	for (unsigned i = 1; i <= 4; i++) {
		o.n_sent = 0;
		(void)core_run(o.core);
		assert_int_equal(total_notifications(slow, 4), i);
	}
	for (unsigned i = 0; i < 4; i++)
		state_unwatch(s, &slow[i].watch);
	core_fixture_close(&o);
	state_free(s);
}

TEST(watcher_is_notified_once_when_node_is_unavailable)
{
	struct slow_watcher slow = {.watch = {.id = make_id(1), .on_change = on_change_slow}};
	struct state *s;
	struct core_fixture o;

	(void)core_fixture_open(&o);
	assert_int_equal(state_new(o.core, 1, &s), ST_OK);
	slow.node = &o;
	state_watch(s, &slow.watch);
	for (unsigned i = 0; i < 3; i++) {
		o.n_sent = 0;
		(void)core_run(o.core);
		assert_int_equal(slow.notifications, 1);
	}
	state_unwatch(s, &slow.watch);
	core_fixture_close(&o);
	state_free(s);
}

/* A list of tools would otherwise miss a change that its first read has already seen. */
TEST(reread_follows_pending_watches_and_fails_on_unavailable_node)
{
	struct slow_watcher slow[2] = {{.notifications = 0}};
	struct reply_recorder replies = {.n = 0};
	const struct ipc_ops ops = {.arg = &replies, .reply = on_reply};
	struct ipc_request *r = ipc_request_new(IPC_SESSION, 1, NULL, 0);
	struct state *s;
	struct ipc_server *p;
	struct core_fixture o;

	(void)core_fixture_open(&o);
	assert_int_equal(state_new(o.core, 1, &s), ST_OK);
	assert_int_equal(ipc_server_new(s, &ops, &p), ST_OK);
	for (unsigned i = 0; i < 2; i++) {
		slow[i].watch = (struct watch){.id = make_id(2), .on_change = on_change_slow};
		slow[i].node = &o;
		state_watch_now(s, &slow[i].watch);
	}
	assert_non_null(r);
	r->id = make_id(1);
	r->confirmed_index = store_index(state_store(s));
	ipc_handle_request(p, r);
	for (unsigned i = 0; i < 10 && replies.n == 0; i++) {
		o.n_sent = 0;
		(void)core_run(o.core);
	}
	assert_int_equal(replies.n, 1);
	assert_int_equal(total_notifications(slow, 2), 2);
	assert_int_equal(replies.outcome, IPC_REJECTED);
	for (unsigned i = 0; i < 2; i++)
		state_unwatch(s, &slow[i].watch);
	ipc_server_free(p);
	core_fixture_close(&o);
	state_free(s);
}
