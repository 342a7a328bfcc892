/* Queue of Erlang expression evaluations, requested by operators or by RPC from other Erlang nodes.
 *
 * The evaluator runs on a worker thread so that an expression cannot delay heartbeats. Calls to the
 * API registry run on the loop thread, and the evaluation is then replayed with their results (see
 * erlang/eval/eval.h). */
#ifndef NODE_JOBS_H
#define NODE_JOBS_H

#include <stddef.h>

#include "erlang/eval/eval.h"
#include "lib/base/cursor.h"
#include "lib/base/queue.h"
#include "lib/base/status.h"

struct node;

enum {
	EVAL_JOBS_RUNNING_MAX = 2,   /* concurrent jobs, each on its own worker thread */
	EVAL_JOBS_WAITING_MAX = 256, /* queue length at which new jobs are rejected */
};

/* A node's queued and running Erlang expression evaluations. Loop thread only. */
struct eval_jobs {
	struct node *node;
	struct queue waiting; /* jobs waiting for a worker thread */
	size_t n_waiting;
	size_t n_running;  /* jobs running on a worker thread */
	size_t n_total;    /* all jobs, including those waiting for an API call */
	uint64_t rejected; /* jobs rejected because the queue was full */
	bool closing;
};

/* Called when an evaluation finishes. result is valid only during the call. It is NULL if the node
 * is stopping, in which case the callback should only release arg. */
typedef void (*eval_job_done_cb)(void *arg, const struct eval_result *result);

/* Initialize an empty evaluation queue. Borrows node. */
void eval_jobs_init(struct eval_jobs *jobs, struct node *node);

/* Queue the Erlang expression in text for evaluation on a worker thread. origin is the Erlang node
 * that sent it, or "". Copies both. On ST_OK, done is called exactly once, on the loop thread.
 * Returns ST_BUSY if the queue is full, or ST_CLOSED during shutdown. */
CHECKED enum status eval_jobs_start(struct eval_jobs *jobs, struct bytes_view text,
                                    const char *origin, eval_job_done_cb done, void *arg);

/* Reject new evaluations and cancel queued ones. All outstanding jobs complete with a NULL result.
 * Returns true if no jobs remain; may be called repeatedly. */
bool eval_jobs_close(struct eval_jobs *jobs);

#endif
