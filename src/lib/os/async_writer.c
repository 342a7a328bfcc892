#include "lib/os/async_writer.h"

#include <stdalign.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/queue.h"
#include "lib/os/thread.h"

struct write_item {
	struct queue link;
	size_t len;
	alignas(max_align_t) unsigned char bytes[] __attribute__((counted_by(len)));
};

struct async_writer {
	async_writer_cb *cb;
	void *arg;
	pthread_t thread;
	pthread_mutex_t lock;   /* protects the fields below */
	pthread_cond_t changed; /* signaled on enqueue, write completion and shutdown */
	struct queue items;     /* the head stays queued while it is written */
	size_t queued_bytes;    /* total size of the queued items */
	bool stopping;
};

/* Write and remove the oldest item. The caller holds the lock, which is released during the
 * write. */
static void write_first(struct async_writer *w)
{
	struct write_item *p = CONTAINER_OF(queue_front(&w->items), struct write_item, link);

	pthread_mutex_unlock(&w->lock);
	w->cb(w->arg, p->bytes, p->len);
	pthread_mutex_lock(&w->lock);
	queue_remove(&p->link);
	w->queued_bytes -= p->len;
	free(p);
	pthread_cond_broadcast(&w->changed);
}

static void *writer_main(void *arg)
{
	struct async_writer *w = arg;

	pthread_mutex_lock(&w->lock);
	while (!w->stopping || !queue_empty(&w->items)) {
		if (queue_empty(&w->items))
			pthread_cond_wait(&w->changed, &w->lock);
		else
			write_first(w);
	}
	pthread_mutex_unlock(&w->lock);
	return NULL;
}

enum status async_writer_new(async_writer_cb *cb, void *arg, struct async_writer **ret)
{
	struct async_writer *w = xmalloc(sizeof *w);

	*w = (struct async_writer){.cb = cb,
	                           .arg = arg,
	                           .lock = PTHREAD_MUTEX_INITIALIZER,
	                           .changed = PTHREAD_COND_INITIALIZER};
	queue_init(&w->items);
	if (thread_start(&w->thread, writer_main, w) != 0) {
		free(w);
		return ST_NOMEM;
	}
	*ret = w;
	return ST_OK;
}

void async_writer_free(struct async_writer *w)
{
	if (w == NULL)
		return;
	pthread_mutex_lock(&w->lock);
	w->stopping = true;
	pthread_cond_broadcast(&w->changed);
	pthread_mutex_unlock(&w->lock);
	pthread_join(w->thread, NULL);
	pthread_cond_destroy(&w->changed);
	pthread_mutex_destroy(&w->lock);
	free(w);
}

static void wait_for_drain(struct async_writer *w)
{
	const int64_t deadline_us = thread_now_us() + (int64_t)ASYNC_WRITER_WAIT_MS * 1000;

	while (!queue_empty(&w->items) && thread_wait_until(&w->changed, &w->lock, deadline_us))
		;
}

static enum status enqueue_locked(struct async_writer *w, const void *data, size_t len)
{
	const bool idle = queue_empty(&w->items);
	struct write_item *p;

	if (len > ASYNC_WRITER_BYTES_MAX - w->queued_bytes)
		return ST_LIMIT;
	p = malloc(sizeof *p + len);
	if (p == NULL)
		return ST_NOMEM;
	p->len = len;
	memcpy(p->bytes, data, len);
	queue_push(&w->items, &p->link);
	w->queued_bytes += len;
	pthread_cond_broadcast(&w->changed);
	if (idle)
		wait_for_drain(w);
	return ST_OK;
}

enum status async_writer_enqueue(struct async_writer *w, const void *data, size_t len)
{
	enum status st;

	pthread_mutex_lock(&w->lock);
	st = enqueue_locked(w, data, len);
	pthread_mutex_unlock(&w->lock);
	return st;
}

void async_writer_flush(struct async_writer *w)
{
	pthread_mutex_lock(&w->lock);
	while (!queue_empty(&w->items))
		pthread_cond_wait(&w->changed, &w->lock);
	pthread_mutex_unlock(&w->lock);
}
