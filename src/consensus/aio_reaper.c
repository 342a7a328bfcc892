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
 * The events come from aio_interpose.c. This is purely an optimization. For rationale and
 * measurements, see doc/decisions/0010-contexts.md. */
#include "consensus/aio_reaper.h"

#include <assert.h>
#include <signal.h>
#include <string.h>

static struct context *find(struct contexts *c, unsigned long id)
{
	for (unsigned i = 0; i < c->n_known; i++) {
		if (c->known[i].id == id)
			return &c->known[i];
	}
	return NULL;
}

void contexts_made(struct contexts *c, unsigned long id)
{
	struct context *known;

	pthread_mutex_lock(&c->lock);
	known = find(c, id);
	if (known == NULL && c->n_known < CONTEXTS_MAX)
		known = &c->known[c->n_known++];
	if (known != NULL)
		*known = (struct context){.id = id};
	pthread_mutex_unlock(&c->lock);
}

void contexts_submitted(struct contexts *c, unsigned long id, long n)
{
	struct context *known;

	pthread_mutex_lock(&c->lock);
	known = find(c, id);
	if (known != NULL)
		known->in_flight += n;
	pthread_mutex_unlock(&c->lock);
}

void contexts_fetched(struct contexts *c, unsigned long id, long n)
{
	contexts_submitted(c, id, -n);
}

bool contexts_doom(struct contexts *c, unsigned long id)
{
	struct context *known;
	bool idle = false;

	pthread_mutex_lock(&c->lock);
	known = find(c, id);
	if (known != NULL) {
		idle = known->in_flight == 0 && c->running && c->n_doomed < CONTEXTS_DOOMED_MAX;
		*known = c->known[--c->n_known];
	}
	if (idle) {
		c->doomed[c->n_doomed++] = id;
		pthread_cond_signal(&c->wake);
	}
	pthread_mutex_unlock(&c->lock);
	return idle;
}

/* Called with the lock held. Releases it during the blocking destroy call. */
static void destroy_oldest(struct contexts *c)
{
	const unsigned long id = c->doomed[0];

	c->n_doomed--;
	memmove(&c->doomed[0], &c->doomed[1], c->n_doomed * sizeof c->doomed[0]);
	pthread_mutex_unlock(&c->lock);
	c->destroy(id);
	pthread_mutex_lock(&c->lock);
	c->destroyed++;
}

static void *run(void *arg)
{
	struct contexts *c = arg;

	pthread_mutex_lock(&c->lock);
	while (c->users > 0 || c->n_doomed > 0) {
		if (c->n_doomed > 0)
			destroy_oldest(c);
		else
			pthread_cond_wait(&c->wake, &c->lock);
	}
	pthread_mutex_unlock(&c->lock);
	return NULL;
}

/* Start the thread with all signals blocked, so that the event loop thread receives them. */
static bool run_thread(struct contexts *c)
{
	sigset_t all;
	sigset_t before;
	bool done;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	done = pthread_create(&c->thread, NULL, run, c) == 0;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return done;
}

void contexts_start(struct contexts *c)
{
	pthread_mutex_lock(&c->lock);
	if (c->users++ == 0)
		c->running = run_thread(c);
	pthread_mutex_unlock(&c->lock);
}

void contexts_stop(struct contexts *c)
{
	bool last;

	pthread_mutex_lock(&c->lock);
	assert(c->users > 0);
	last = --c->users == 0 && c->running;
	if (last) {
		c->running = false;
		pthread_cond_signal(&c->wake);
	}
	pthread_mutex_unlock(&c->lock);
	if (last)
		pthread_join(c->thread, NULL);
}
