/* Destroys Linux AIO contexts on a background thread.
 *
 * libraft creates a context for each log segment and destroys it on the event loop thread when the
 * segment is full. io_destroy() waits for two RCU grace periods, which stalls the node for 20 to 50
 * ms. The caller only needs the guarantee that no write accesses its memory or file afterward. If
 * all completions have been collected, that already holds, so another thread can make the call
 * later.
 *
 * The reaper therefore counts submissions and completions per context. It defers only contexts with
 * nothing in flight; all others are destroyed synchronously. A context is untracked before
 * io_destroy(), because the kernel may reuse its ID during that call.
 *
 * The events come from aio_interpose.c. This is purely an optimization. Larger segments would only
 * make the stalls rarer, and would penalize startup and small disks. */
#include "replication/consensus/aio_reaper.h"

#include <assert.h>
#include <string.h>

#include "lib/os/thread.h"

static struct tracked_aio_context *find_context(struct aio_reaper *reaper, unsigned long id)
{
	for (unsigned i = 0; i < reaper->n_tracked; i++) {
		if (reaper->tracked[i].id == id)
			return &reaper->tracked[i];
	}
	return NULL;
}

void aio_reaper_track(struct aio_reaper *reaper, unsigned long id)
{
	struct tracked_aio_context *ctx;

	pthread_mutex_lock(&reaper->lock);
	ctx = find_context(reaper, id);
	if (ctx == NULL && reaper->n_tracked < AIO_CONTEXTS_MAX)
		ctx = &reaper->tracked[reaper->n_tracked++];
	if (ctx != NULL)
		*ctx = (struct tracked_aio_context){.id = id};
	pthread_mutex_unlock(&reaper->lock);
}

void aio_reaper_on_submit(struct aio_reaper *reaper, unsigned long id, long n)
{
	struct tracked_aio_context *ctx;

	pthread_mutex_lock(&reaper->lock);
	ctx = find_context(reaper, id);
	if (ctx != NULL)
		ctx->in_flight += n;
	pthread_mutex_unlock(&reaper->lock);
}

void aio_reaper_on_complete(struct aio_reaper *reaper, unsigned long id, long n)
{
	aio_reaper_on_submit(reaper, id, -n);
}

bool aio_reaper_defer_destroy(struct aio_reaper *reaper, unsigned long id)
{
	struct tracked_aio_context *ctx;
	bool deferred = false;

	pthread_mutex_lock(&reaper->lock);
	ctx = find_context(reaper, id);
	if (ctx != NULL) {
		deferred = ctx->in_flight == 0 && reaper->running &&
		           reaper->n_queued < AIO_REAPER_QUEUE_MAX;
		*ctx = reaper->tracked[--reaper->n_tracked];
	}
	if (deferred) {
		reaper->queued[reaper->n_queued++] = id;
		pthread_cond_signal(&reaper->wake);
	}
	pthread_mutex_unlock(&reaper->lock);
	return deferred;
}

/* Called with the lock held. Releases it during the blocking destroy call. */
static void destroy_oldest(struct aio_reaper *reaper)
{
	const unsigned long id = reaper->queued[0];

	reaper->n_queued--;
	memmove(&reaper->queued[0], &reaper->queued[1],
	        reaper->n_queued * sizeof reaper->queued[0]);
	pthread_mutex_unlock(&reaper->lock);
	reaper->destroy(id);
	pthread_mutex_lock(&reaper->lock);
	reaper->destroyed++;
}

static void *reaper_main(void *arg)
{
	struct aio_reaper *reaper = arg;

	pthread_mutex_lock(&reaper->lock);
	while (reaper->users > 0 || reaper->n_queued > 0) {
		if (reaper->n_queued > 0)
			destroy_oldest(reaper);
		else
			pthread_cond_wait(&reaper->wake, &reaper->lock);
	}
	pthread_mutex_unlock(&reaper->lock);
	return NULL;
}

void aio_reaper_start(struct aio_reaper *reaper)
{
	pthread_mutex_lock(&reaper->lock);
	if (reaper->users++ == 0)
		reaper->running = thread_start(&reaper->thread, reaper_main, reaper) == 0;
	pthread_mutex_unlock(&reaper->lock);
}

void aio_reaper_stop(struct aio_reaper *reaper)
{
	bool last;

	pthread_mutex_lock(&reaper->lock);
	assert(reaper->users > 0);
	last = --reaper->users == 0 && reaper->running;
	if (last) {
		reaper->running = false;
		pthread_cond_signal(&reaper->wake);
	}
	pthread_mutex_unlock(&reaper->lock);
	if (last)
		pthread_join(reaper->thread, NULL);
}
