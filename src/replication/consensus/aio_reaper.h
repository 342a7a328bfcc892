/* Destroys idle Linux AIO contexts on a background thread. See aio_reaper.c. */
#ifndef REPLICATION_CONSENSUS_AIO_REAPER_H
#define REPLICATION_CONSENSUS_AIO_REAPER_H

#include <pthread.h>
#include <stdint.h>

enum {
	AIO_CONTEXTS_MAX = 64,    /* tracked contexts; one per log segment being written */
	AIO_REAPER_QUEUE_MAX = 8, /* queued contexts; each takes 20 to 50 ms to destroy */
};

/* A Linux asynchronous I/O (AIO) context and its outstanding requests. It is tracked so that, if
 * idle, it can be destroyed on a background thread. */
struct tracked_aio_context {
	unsigned long id; /* aio_context_t; an address, unique while the context exists */
	long in_flight;   /* requests submitted whose completions are not yet collected */
};

/* Tracks AIO contexts and runs the slow io_destroy() on a background thread. Initialize lock, wake
 * and destroy, and zero the rest. Thread-safe. */
struct aio_reaper {
	pthread_mutex_t lock;
	pthread_cond_t wake; /* signaled when a context is queued or the thread must exit */
	struct tracked_aio_context tracked[AIO_CONTEXTS_MAX]; /* excludes queued contexts */
	unsigned long queued[AIO_REAPER_QUEUE_MAX]; /* contexts to destroy, oldest first */
	unsigned n_tracked;
	unsigned n_queued;
	unsigned users;                    /* start calls without a matching stop */
	bool running;                      /* the reaper thread is running */
	pthread_t thread;                  /* valid while running */
	uint64_t destroyed;                /* contexts destroyed by the thread */
	void (*destroy)(unsigned long id); /* destroys a context; blocks until done */
};

/* Add a reference to the reaper, which destroys Linux AIO contexts in the background. The first
 * reference starts its thread. If the thread cannot be created, contexts are destroyed
 * synchronously. Event loop thread only. */
void aio_reaper_start(struct aio_reaper *reaper);

/* Drop one reference to the background thread that destroys Linux AIO contexts, undoing
 * aio_reaper_start(). The last call waits until all queued contexts are destroyed and the thread
 * has exited. Event loop thread only. */
void aio_reaper_stop(struct aio_reaper *reaper);

/* Start tracking an AIO context created by io_setup(). Does nothing if the table is full. */
void aio_reaper_track(struct aio_reaper *reaper, unsigned long id);

/* Add n requests to an AIO context's in-flight count. Untracked contexts are ignored. */
void aio_reaper_on_submit(struct aio_reaper *reaper, unsigned long id, long n);

/* Subtract n requests from an AIO context's in-flight count. Untracked contexts are ignored. */
void aio_reaper_on_complete(struct aio_reaper *reaper, unsigned long id, long n);

/* Stop tracking an AIO context and try to queue it for destruction on the reaper thread. Returns
 * false if the caller must destroy it synchronously: the context is not known to be idle, the queue
 * is full or the thread is not running. */
bool aio_reaper_defer_destroy(struct aio_reaper *reaper, unsigned long id);

/* Return the process-wide reaper, which destroys AIO contexts with the real io_destroy(). */
struct aio_reaper *aio_reaper_global(void);

#endif
