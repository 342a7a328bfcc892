#include "replication/replica/requests.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static struct queue *bucket_of(struct requests *r, uint64_t id)
{
	return &r->by_id[id % REQUEST_BUCKETS];
}

void requests_init(struct requests *r)
{
	size_t i;

	memset(r, 0, sizeof *r);
	r->next_id = 1;
	queue_init(&r->queued);
	queue_init(&r->sent);
	queue_init(&r->waiting);
	queue_init(&r->batches);
	queue_init(&r->done);
	for (i = 0; i < REQUEST_BUCKETS; i++)
		queue_init(&r->by_id[i]);
}

static void request_free(struct requests *r, struct request *q)
{
	assert(r->n > 0);
	queue_remove(&q->link);
	queue_remove(&q->bucket);
	free(q->bytes);
	free(q);
	r->n--;
}

static void free_all(struct requests *r, struct queue *list)
{
	while (!queue_empty(list))
		request_free(r, CONTAINER_OF(queue_front(list), struct request, link));
}

void requests_close(struct requests *r)
{
	while (!queue_empty(&r->batches))
		requests_requeue_batch(
		    r, CONTAINER_OF(queue_front(&r->batches), struct read_batch, link));
	free_all(r, &r->queued);
	free_all(r, &r->sent);
	free_all(r, &r->waiting);
	free_all(r, &r->done);
	assert(r->n == 0);
}

/* NOLINTNEXTLINE(readability-function-size): every parameter is a field of the request */
struct request *requests_add(struct requests *r, bool is_read, const uint8_t *bytes, size_t len,
                             int64_t deadline_us, core_done_cb cb, void *arg)
{
	struct request *q;

	if (r->n >= REQUESTS_MAX) {
		r->rejected++;
		return NULL;
	}
	q = calloc(1, sizeof *q);
	if (q == NULL)
		return NULL;
	if (len > 0) {
		q->bytes = malloc(len);
		if (q->bytes == NULL) {
			free(q);
			return NULL;
		}
		memcpy(q->bytes, bytes, len);
		q->len = len;
	}
	q->id = r->next_id++;
	q->is_read = is_read;
	q->deadline_us = deadline_us;
	q->cb = cb;
	q->arg = arg;
	queue_push(is_read ? &r->waiting : &r->queued, &q->link);
	queue_push(bucket_of(r, q->id), &q->bucket);
	r->n++;
	return q;
}

struct request *requests_find(struct requests *r, uint64_t id)
{
	QUEUE_EACH (struct request, q, bucket_of(r, id), bucket) {
		if (q->id == id && !q->is_read && q->state != REQUEST_DONE)
			return q;
	}
	return NULL;
}

void requests_finish(struct requests *r, struct request *q, enum status st, const uint8_t *result,
                     size_t len)
{
	uint8_t *copy = NULL;

	assert(q->state != REQUEST_DONE);
	if (len > 0) {
		copy = malloc(len);
		/* The write took effect, but its result cannot be returned. */
		if (copy == NULL)
			st = ST_UNKNOWN;
		else
			memcpy(copy, result, len);
	}
	free(q->bytes);
	q->bytes = copy;
	q->len = copy == NULL ? 0 : len;
	q->st = st;
	q->state = REQUEST_DONE;
	queue_remove(&q->link);
	queue_push(&r->done, &q->link);
}

void requests_mark_sent(struct requests *r, struct request *q, const struct raft_view *raft,
                        int64_t now_us)
{
	assert(!q->is_read && q->state == REQUEST_QUEUED);
	q->state = REQUEST_SENT;
	q->resent = q->ever_sent;
	q->ever_sent = true;
	q->sent_us = now_us;
	q->leader_id = raft->leader_id;
	q->term = raft->term;
	queue_remove(&q->link);
	queue_push(&r->sent, &q->link);
}

void requests_requeue(struct requests *r, struct request *q)
{
	assert(!q->is_read && q->state == REQUEST_SENT);
	q->state = REQUEST_QUEUED;
	queue_remove(&q->link);
	queue_push(&r->queued, &q->link);
}

struct read_batch *requests_open_batch(struct requests *r, const struct raft_view *raft,
                                       int64_t now_us)
{
	struct read_batch *b;

	if (queue_empty(&r->waiting))
		return NULL;
	b = calloc(1, sizeof *b);
	if (b == NULL)
		return NULL;
	queue_init(&b->reads);
	while (!queue_empty(&r->waiting)) {
		struct queue *front = queue_front(&r->waiting);

		queue_remove(front);
		queue_push(&b->reads, front);
	}
	b->id = r->next_id++;
	b->leader_id = raft->leader_id;
	b->term = raft->term;
	b->sent_us = now_us;
	queue_push(&r->batches, &b->link);
	return b;
}

struct read_batch *requests_find_batch(struct requests *r, uint64_t id)
{
	QUEUE_EACH (struct read_batch, b, &r->batches, link) {
		if (b->id == id)
			return b;
	}
	return NULL;
}

static uint64_t id_of(struct queue *link)
{
	return CONTAINER_OF(link, struct request, link)->id;
}

/* Preserve arrival order, so that a cancellation cannot overtake the call it cancels. */
void requests_requeue_batch(struct requests *r, struct read_batch *b)
{
	struct queue *insert_before = &r->waiting;

	while (!queue_empty(&b->reads)) {
		struct queue *last = b->reads.prev;

		while (insert_before->prev != &r->waiting &&
		       id_of(insert_before->prev) > id_of(last))
			insert_before = insert_before->prev;
		queue_remove(last);
		queue_push(insert_before, last);
	}
	queue_remove(&b->link);
	free(b);
}

static bool leader_changed(uint64_t leader_id, uint64_t term, const struct raft_view *raft)
{
	return leader_id != raft->leader_id || term != raft->term;
}

static bool is_overdue(const struct requests *r, int64_t since_us, int64_t now_us)
{
	return now_us - since_us >= REQUEST_RETRY_US + REQUEST_RETRY_ROUND_TRIPS * r->rtt_us;
}

struct read_batch *requests_repeat_batch(struct requests *r, const struct raft_view *raft,
                                         int64_t now_us)
{
	struct read_batch *newest;

	if (queue_empty(&r->batches))
		return NULL;
	newest = CONTAINER_OF(r->batches.prev, struct read_batch, link);
	if (newest->confirmed || leader_changed(newest->leader_id, newest->term, raft) ||
	    !is_overdue(r, newest->sent_us, now_us))
		return NULL;
	newest->sent_us = now_us;
	return newest;
}

void requests_confirm_batch(struct requests *r, const struct read_batch *batch, uint64_t index)
{
	QUEUE_EACH (struct read_batch, b, &r->batches, link) {
		if (!b->confirmed)
			b->index = index;
		b->confirmed = true;
		if (b == batch)
			return;
	}
}

void requests_mark_answered(struct requests *r, uint64_t id, int64_t now_us)
{
	const struct request *q = requests_find(r, id);

	if (q == NULL)
		return;
	r->answered_us = now_us;
	r->answered_sent_us = q->sent_us;
}

static bool write_is_overdue(const struct requests *r, const struct request *q, int64_t now_us)
{
	const bool overtaken = q->sent_us < r->answered_sent_us;

	return is_overdue(r, q->sent_us, now_us) &&
	       (overtaken || is_overdue(r, r->answered_us, now_us));
}

static void retry_writes(struct requests *r, const struct raft_view *raft, int64_t now_us)
{
	QUEUE_EACH (struct request, q, &r->sent, link) {
		/* The consensus layer completes writes in this node's own log exactly once, so they
		 * are never resent. */
		if (q->leader_id == raft->self_id)
			continue;
		if (leader_changed(q->leader_id, q->term, raft) || write_is_overdue(r, q, now_us))
			requests_requeue(r, q);
	}
}

static void finish_batch(struct requests *r, struct read_batch *b)
{
	while (!queue_empty(&b->reads)) {
		struct request *q = CONTAINER_OF(queue_front(&b->reads), struct request, link);

		requests_finish(r, q, ST_OK, NULL, 0);
		r->reads_failing_since_us = 0;
	}
	requests_requeue_batch(r, b);
}

void requests_finish_reads(struct requests *r, uint64_t applied_index)
{
	QUEUE_EACH (struct read_batch, b, &r->batches, link) {
		if (b->confirmed && applied_index >= b->index)
			finish_batch(r, b);
	}
}

/* When a batch is retried, retry all later unconfirmed batches too, so that they cannot complete
 * before it. */
static void retry_batches(struct requests *r, const struct raft_view *raft)
{
	bool retry = false;

	QUEUE_EACH (struct read_batch, b, &r->batches, link) {
		if (b->confirmed)
			continue;
		retry = retry || leader_changed(b->leader_id, b->term, raft);
		if (retry)
			requests_requeue_batch(r, b);
	}
}

static void expire_requests(struct requests *r, struct queue *list, int64_t now_us)
{
	QUEUE_EACH (struct request, q, list, link) {
		if (q->deadline_us > now_us)
			continue;
		if (q->is_read && r->reads_failing_since_us == 0)
			r->reads_failing_since_us = now_us;
		requests_finish(r, q, q->ever_sent ? ST_UNKNOWN : ST_NO_LEADER, NULL, 0);
	}
}

void requests_retry_or_expire(struct requests *r, const struct raft_view *raft, int64_t now_us)
{
	retry_writes(r, raft, now_us);
	retry_batches(r, raft);
	expire_requests(r, &r->queued, now_us);
	expire_requests(r, &r->sent, now_us);
	expire_requests(r, &r->waiting, now_us);
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): see queue.h */
	QUEUE_EACH (struct read_batch, batch, &r->batches, link) {
		expire_requests(r, &batch->reads, now_us);
		if (queue_empty(&batch->reads))
			requests_requeue_batch(r, batch);
	}
}

static void fail_requests(struct requests *r, struct queue *list, enum status st)
{
	while (!queue_empty(list)) {
		struct request *q = CONTAINER_OF(queue_front(list), struct request, link);

		requests_finish(r, q, q->ever_sent ? ST_UNKNOWN : st, NULL, 0);
	}
}

void requests_fail_all(struct requests *r, enum status st)
{
	while (!queue_empty(&r->batches))
		requests_requeue_batch(
		    r, CONTAINER_OF(queue_front(&r->batches), struct read_batch, link));
	fail_requests(r, &r->queued, st);
	fail_requests(r, &r->sent, st);
	fail_requests(r, &r->waiting, st);
	r->reads_failing_since_us = 0;
}

void requests_run_callbacks(struct requests *r)
{
	while (!queue_empty(&r->done)) {
		struct request *q = CONTAINER_OF(queue_front(&r->done), struct request, link);
		const struct request copy = *q;

		/* The callback may add requests, so free q first and keep only its result. */
		q->bytes = NULL;
		request_free(r, q);
		copy.cb(copy.arg, copy.st, copy.bytes, copy.len);
		free(copy.bytes);
	}
}
