#include <string.h>

#include "replication/replica/requests.h"
#include "testing.h"

struct outcome {
	unsigned calls;
	enum status st;
	char text[16];
};

static void on_done(void *arg, enum status st, const uint8_t *result, size_t len)
{
	struct outcome *o = arg;

	o->calls++;
	o->st = st;
	assert_true(len < sizeof o->text);
	if (len > 0)
		memcpy(o->text, result, len);
	o->text[len] = '\0';
}

static const uint8_t command[] = "put";

static struct request *add_write(struct requests *r, struct outcome *o, int64_t deadline_us)
{
	struct request *q =
	    requests_add(r, false, command, sizeof command, deadline_us, on_done, o);

	assert_non_null(q);
	return q;
}

static struct raft_view view_with_leader(uint64_t leader, uint64_t term)
{
	struct raft_view view = {.started = true, .self_id = 1, .leader_id = leader, .term = term};

	return view;
}

TEST(write_completes_once_with_its_result)
{
	struct raft_view view = view_with_leader(2, 1);
	struct outcome o = {0};
	struct requests r;
	struct request *q;

	requests_init(&r);
	q = add_write(&r, &o, 1000);
	requests_mark_sent(&r, q, &view, 0);
	assert_ptr_equal(requests_find(&r, q->id), q);
	requests_finish(&r, q, ST_OK, (const uint8_t *)"done", 4);
	assert_null(requests_find(&r, q->id));
	assert_int_equal(o.calls, 0);
	requests_run_callbacks(&r);
	requests_run_callbacks(&r);
	assert_int_equal(o.calls, 1);
	assert_int_equal(o.st, ST_OK);
	assert_string_equal(o.text, "done");
	assert_int_equal(r.n, 0);
	requests_close(&r);
}

TEST(write_is_resent_on_timeout_or_leader_change)
{
	struct raft_view view = view_with_leader(2, 1);
	struct outcome o = {0};
	struct requests r;
	struct request *q;

	requests_init(&r);
	q = add_write(&r, &o, INT64_MAX);
	requests_mark_sent(&r, q, &view, 0);
	requests_retry_or_expire(&r, &view, REQUEST_RETRY_US - 1);
	assert_int_equal(q->state, REQUEST_SENT);
	requests_retry_or_expire(&r, &view, REQUEST_RETRY_US);
	assert_int_equal(q->state, REQUEST_QUEUED);
	requests_mark_sent(&r, q, &view, REQUEST_RETRY_US);
	view = view_with_leader(3, 2);
	requests_retry_or_expire(&r, &view, REQUEST_RETRY_US + 1);
	assert_int_equal(q->state, REQUEST_QUEUED);
	requests_close(&r);
}

TEST(write_in_local_log_is_not_resent)
{
	struct raft_view view = view_with_leader(1, 1);
	struct outcome o = {0};
	struct requests r;
	struct request *q;

	requests_init(&r);
	q = add_write(&r, &o, INT64_MAX);
	requests_mark_sent(&r, q, &view, 0);
	view = view_with_leader(3, 2);
	requests_retry_or_expire(&r, &view, 10 * REQUEST_RETRY_US);
	assert_int_equal(q->state, REQUEST_SENT);
	requests_close(&r);
}

TEST(timed_out_write_is_unknown_only_if_sent)
{
	struct raft_view view = view_with_leader(2, 1);
	struct outcome sent = {0};
	struct outcome unsent = {0};
	struct requests r;

	requests_init(&r);
	requests_mark_sent(&r, add_write(&r, &sent, 100), &view, 0);
	(void)add_write(&r, &unsent, 100);
	requests_retry_or_expire(&r, &view, 100);
	requests_run_callbacks(&r);
	assert_int_equal(sent.st, ST_UNKNOWN);
	assert_int_equal(unsent.st, ST_NO_LEADER);
	requests_close(&r);
}

TEST(fencing_rejects_reads_and_reports_sent_writes_as_unknown)
{
	struct raft_view view = view_with_leader(2, 1);
	struct outcome sent = {0};
	struct outcome read = {0};
	struct requests r;

	requests_init(&r);
	requests_mark_sent(&r, add_write(&r, &sent, 100), &view, 0);
	assert_non_null(requests_add(&r, true, NULL, 0, 100, on_done, &read));
	assert_non_null(requests_open_batch(&r, &view, 0));
	requests_fail_all(&r, ST_FENCED);
	requests_run_callbacks(&r);
	assert_int_equal(sent.st, ST_UNKNOWN);
	assert_int_equal(read.st, ST_FENCED);
	assert_int_equal(r.n, 0);
	requests_close(&r);
}

TEST(reads_wait_for_their_index_to_be_confirmed_and_applied)
{
	struct raft_view view = view_with_leader(2, 1);
	struct outcome first = {0};
	struct outcome second = {0};
	struct read_batch *batch;
	struct requests r;

	requests_init(&r);
	assert_non_null(requests_add(&r, true, NULL, 0, 100, on_done, &first));
	assert_non_null(requests_add(&r, true, NULL, 0, 100, on_done, &second));
	batch = requests_open_batch(&r, &view, 0);
	assert_non_null(batch);
	assert_null(requests_open_batch(&r, &view, 0));
	requests_finish_reads(&r, 50);
	requests_run_callbacks(&r);
	assert_int_equal(first.calls, 0);
	assert_ptr_equal(requests_find_batch(&r, batch->id), batch);
	batch->confirmed = true;
	batch->index = 7;
	requests_finish_reads(&r, 6);
	requests_run_callbacks(&r);
	assert_int_equal(first.calls, 0);
	requests_finish_reads(&r, 7);
	requests_run_callbacks(&r);
	assert_int_equal(first.calls, 1);
	assert_int_equal(second.calls, 1);
	assert_int_equal(second.st, ST_OK);
	requests_close(&r);
}

TEST(retried_read_batch_gets_new_id)
{
	struct raft_view view = view_with_leader(2, 1);
	struct outcome o = {0};
	struct read_batch *batch;
	struct requests r;
	uint64_t old;

	requests_init(&r);
	assert_non_null(requests_add(&r, true, NULL, 0, INT64_MAX, on_done, &o));
	batch = requests_open_batch(&r, &view, 0);
	old = batch->id;
	view = view_with_leader(3, 2);
	requests_retry_or_expire(&r, &view, 1);
	assert_null(requests_find_batch(&r, old));
	batch = requests_open_batch(&r, &view, 1);
	assert_non_null(batch);
	assert_true(batch->id > old);
	requests_close(&r);
}

TEST(retried_reads_keep_their_order)
{
	struct raft_view raft = {.leader_id = 2, .term = 1};
	struct request *reads[5];
	struct requests r;
	struct queue *pos;

	requests_init(&r);
	for (int64_t i = 0; i < 5; i++) {
		reads[i] = requests_add(&r, true, NULL, 0, INT64_MAX, NULL, NULL);
		if (i % 2 == 1)
			assert_non_null(requests_open_batch(&r, &raft, i));
	}
	raft.term++;
	requests_retry_or_expire(&r, &raft, 5);
	pos = r.waiting.next;
	for (size_t i = 0; i < 5; i++, pos = pos->next)
		assert_ptr_equal(pos, &reads[i]->link);
	requests_close(&r);
}

static struct read_batch *send_read(struct requests *r, struct outcome *o, int64_t deadline_us)
{
	const struct raft_view view = view_with_leader(2, 1);

	assert_non_null(requests_add(r, true, NULL, 0, deadline_us, on_done, o));
	return requests_open_batch(r, &view, 0);
}

TEST(late_reply_confirms_its_batch_and_older_ones_only)
{
	const struct raft_view view = view_with_leader(2, 1);
	struct outcome outcomes[3] = {0};
	uint64_t ids[3];
	struct requests r;

	requests_init(&r);
	for (size_t i = 0; i < 3; i++)
		ids[i] = send_read(&r, &outcomes[i], INT64_MAX)->id;
	assert_null(requests_repeat_batch(&r, &view, REQUEST_RETRY_US - 1));
	requests_retry_or_expire(&r, &view, REQUEST_RETRY_US);
	assert_int_equal(requests_repeat_batch(&r, &view, REQUEST_RETRY_US)->id, ids[2]);
	assert_null(requests_repeat_batch(&r, &view, REQUEST_RETRY_US));
	requests_confirm_batch(&r, requests_find_batch(&r, ids[1]), 7);
	requests_finish_reads(&r, 7);
	requests_run_callbacks(&r);
	for (size_t i = 0; i < 3; i++)
		assert_int_equal(outcomes[i].calls, i < 2);
	requests_close(&r);
}

TEST(write_in_flight_is_not_resent)
{
	const struct raft_view view = view_with_leader(2, 1);
	struct request *writes[3];
	struct requests r;

	requests_init(&r);
	r.rtt_us = 250000;
	for (int64_t i = 0; i < 3; i++) {
		writes[i] = add_write(&r, NULL, INT64_MAX);
		requests_mark_sent(&r, writes[i], &view, i);
	}
	requests_retry_or_expire(&r, &view, 1000000);
	assert_true(queue_empty(&r.queued));
	requests_mark_answered(&r, writes[1]->id, 1000000);
	requests_retry_or_expire(&r, &view, 2000000);
	assert_int_equal(writes[0]->state, REQUEST_QUEUED); /* overtaken, and so lost */
	assert_int_equal(writes[2]->state, REQUEST_SENT);
	requests_retry_or_expire(&r, &view, 3000000);
	assert_int_equal(writes[2]->state, REQUEST_QUEUED);
	requests_close(&r);
}

TEST(reads_are_failing_from_a_timeout_until_a_success)
{
	const struct raft_view view = view_with_leader(2, 1);
	struct outcome o = {0};
	struct requests r;

	requests_init(&r);
	(void)add_write(&r, &o, 100);
	(void)send_read(&r, &o, 200);
	(void)send_read(&r, &o, 300);
	requests_retry_or_expire(&r, &view, 100);
	assert_int_equal(r.reads_failing_since_us, 0);
	requests_retry_or_expire(&r, &view, 200);
	requests_retry_or_expire(&r, &view, 300);
	assert_int_equal(r.reads_failing_since_us, 200);
	assert_true(queue_empty(&r.batches));
	requests_confirm_batch(&r, send_read(&r, &o, 400), 7);
	requests_finish_reads(&r, 7);
	assert_int_equal(r.reads_failing_since_us, 0);
	requests_close(&r);
}
