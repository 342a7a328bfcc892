#include "lib/os/worker_pool.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <uv.h>

#include "lib/base/alloc.h"
#include "lib/os/thread.h"

struct worker {
	struct queue link; /* in pool->idle while the thread has no work */
	struct worker_pool *pool;
	pthread_t thread;
	uv_sem_t start;          /* posted once for each function, and once to stop the thread */
	uv_async_t wakeup;       /* tells the loop that work() has returned */
	atomic_bool finished;    /* publishes the results of work() to the loop thread */
	void (*work)(void *arg); /* NULL stops the thread */
	void (*done)(void *arg);
	void *arg;
};

static void *worker_main(void *arg)
{
	struct worker *w = arg;

	for (uv_sem_wait(&w->start); w->work != NULL; uv_sem_wait(&w->start)) {
		w->work(w->arg);
		atomic_store(&w->finished, true);
		(void)uv_async_send(&w->wakeup);
	}
	return NULL;
}

static void on_worker_closed(uv_handle_t *handle)
{
	struct worker *w = handle->data;

	uv_sem_destroy(&w->start);
	free(w);
}

/* Stop a thread that has no work. It is joined first because it may still be inside
 * uv_async_send(). */
static void worker_stop(struct worker *w)
{
	w->work = NULL;
	uv_sem_post(&w->start);
	(void)pthread_join(w->thread, NULL);
	uv_close((uv_handle_t *)&w->wakeup, on_worker_closed);
}

static void on_work_finished(uv_async_t *handle)
{
	struct worker *w = handle->data;

	if (!atomic_exchange(&w->finished, false))
		return;
	uv_unref((uv_handle_t *)handle);
	if (w->pool->closed)
		worker_stop(w);
	else
		queue_push(&w->pool->idle, &w->link);
	w->done(w->arg);
}

/* Return a new thread that is waiting for work, or NULL on failure. */
static struct worker *worker_new(struct worker_pool *pool)
{
	struct worker *w = xcalloc(1, sizeof *w);

	w->pool = pool;
	w->wakeup.data = w;
	queue_init(&w->link);
	if (uv_sem_init(&w->start, 0) != 0)
		goto err_free;
	if (uv_async_init(pool->loop, &w->wakeup, on_work_finished) != 0)
		goto err_semaphore;
	if (thread_start(&w->thread, worker_main, w) != 0) {
		uv_close((uv_handle_t *)&w->wakeup, on_worker_closed);
		return NULL;
	}
	return w;
err_semaphore:
	uv_sem_destroy(&w->start);
err_free:
	free(w);
	return NULL;
}

/* Remove and return an idle thread, or NULL if there is none. */
static struct worker *take_idle_worker(struct worker_pool *pool)
{
	struct worker *front = QUEUE_FIRST(struct worker, &pool->idle, link);

	if (front == NULL)
		return NULL;
	queue_remove(&front->link);
	return front;
}

void worker_pool_init(struct worker_pool *pool, struct uv_loop_s *loop)
{
	*pool = (struct worker_pool){.loop = loop};
	queue_init(&pool->idle);
}

enum status worker_pool_reserve(struct worker_pool *pool, unsigned n)
{
	for (unsigned i = 0; i < n; i++) {
		struct worker *w = worker_new(pool);

		if (w == NULL)
			return ST_NOMEM;
		uv_unref((uv_handle_t *)&w->wakeup);
		queue_push(&pool->idle, &w->link);
	}
	return ST_OK;
}

enum status worker_pool_run(struct worker_pool *pool, void (*work)(void *arg),
                            void (*done)(void *arg), void *arg)
{
	struct worker *w = take_idle_worker(pool);

	if (w == NULL)
		w = worker_new(pool);
	if (w == NULL)
		return ST_NOMEM;
	w->work = work;
	w->done = done;
	w->arg = arg;
	uv_ref((uv_handle_t *)&w->wakeup);
	uv_sem_post(&w->start);
	return ST_OK;
}

void worker_pool_close(struct worker_pool *pool)
{
	struct worker *w;

	pool->closed = true;
	while ((w = take_idle_worker(pool)) != NULL)
		worker_stop(w);
}
