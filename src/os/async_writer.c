#include "os/async_writer.h"

#include <pthread.h>
#include <signal.h>
#include <stdalign.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/queue.h"

enum { NS_PER_MS = 1000000, NS_PER_S = 1000000000 };

struct piece {
	struct queue link;
	size_t len;
	alignas(max_align_t) unsigned char bytes[];
};

struct write_behind {
	write_behind_cb *cb;
	void *arg;
	pthread_t thread;
	pthread_mutex_t lock;   /* protects the fields below */
	pthread_cond_t changed; /* signaled on enqueue, write completion and shutdown */
	struct queue pieces;    /* the head stays queued while it is written */
	size_t bytes;           /* total size of the queued items */
	bool ending;
};

/* Write and remove the oldest item. The caller holds the lock, which is released during the
 * write. */
static void write_first(struct write_behind *w)
{
	struct piece *p = CONTAINER_OF(queue_front(&w->pieces), struct piece, link);

	pthread_mutex_unlock(&w->lock);
	w->cb(w->arg, p->bytes, p->len);
	pthread_mutex_lock(&w->lock);
	queue_remove(&p->link);
	w->bytes -= p->len;
	free(p);
	pthread_cond_broadcast(&w->changed);
}

static void *run(void *arg)
{
	struct write_behind *w = arg;

	pthread_mutex_lock(&w->lock);
	while (!w->ending || !queue_empty(&w->pieces)) {
		if (queue_empty(&w->pieces))
			pthread_cond_wait(&w->changed, &w->lock);
		else
			write_first(w);
	}
	pthread_mutex_unlock(&w->lock);
	return NULL;
}

enum status write_behind_new(write_behind_cb *cb, void *arg, struct write_behind **ret)
{
	struct write_behind *w = malloc(sizeof *w);
	sigset_t all;
	sigset_t before;
	int rv;

	if (w == NULL)
		return ST_NOMEM;
	*w = (struct write_behind){.cb = cb,
	                           .arg = arg,
	                           .lock = PTHREAD_MUTEX_INITIALIZER,
	                           .changed = PTHREAD_COND_INITIALIZER};
	queue_init(&w->pieces);
	/* Block all signals in the new thread; the event loop thread handles them. */
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	rv = pthread_create(&w->thread, NULL, run, w);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (rv != 0) {
		free(w);
		return ST_NOMEM;
	}
	*ret = w;
	return ST_OK;
}

void write_behind_free(struct write_behind *w)
{
	if (w == NULL)
		return;
	pthread_mutex_lock(&w->lock);
	w->ending = true;
	pthread_cond_broadcast(&w->changed);
	pthread_mutex_unlock(&w->lock);
	pthread_join(w->thread, NULL);
	pthread_cond_destroy(&w->changed);
	pthread_mutex_destroy(&w->lock);
	free(w);
}

static void wait_a_moment(struct write_behind *w)
{
	struct timespec until = {0, 0};

	(void)clock_gettime(CLOCK_MONOTONIC, &until);
	until.tv_nsec += (long)WRITE_BEHIND_WAIT_MS * NS_PER_MS;
	until.tv_sec += until.tv_nsec / NS_PER_S;
	until.tv_nsec %= NS_PER_S;
	while (!queue_empty(&w->pieces)) {
		if (pthread_cond_clockwait(&w->changed, &w->lock, CLOCK_MONOTONIC, &until) != 0)
			return;
	}
}

static enum status put_locked(struct write_behind *w, const void *piece, size_t len)
{
	const bool idle = queue_empty(&w->pieces);
	struct piece *p;

	if (len > WRITE_BEHIND_BYTES_MAX - w->bytes)
		return ST_LIMIT;
	p = malloc(sizeof *p + len);
	if (p == NULL)
		return ST_NOMEM;
	p->len = len;
	memcpy(p->bytes, piece, len);
	queue_push(&w->pieces, &p->link);
	w->bytes += len;
	pthread_cond_broadcast(&w->changed);
	if (idle)
		wait_a_moment(w);
	return ST_OK;
}

enum status write_behind_put(struct write_behind *w, const void *piece, size_t len)
{
	enum status st;

	pthread_mutex_lock(&w->lock);
	st = put_locked(w, piece, len);
	pthread_mutex_unlock(&w->lock);
	return st;
}

void write_behind_flush(struct write_behind *w)
{
	pthread_mutex_lock(&w->lock);
	while (!queue_empty(&w->pieces))
		pthread_cond_wait(&w->changed, &w->lock);
	pthread_mutex_unlock(&w->lock);
}
