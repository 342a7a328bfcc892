#include "node/jobs.h"

#include <stdio.h>
#include <stdlib.h>

#include "lib/base/alloc.h"
#include "lib/control/server.h"
#include "node/api/registry.h"
#include "node/node_internal.h"

enum { BADARG_TEXT_MAX = 200 }; /* fits a function name and an expected type */

struct job {
	struct queue link; /* in eval_jobs.waiting while queued */
	struct eval_jobs *jobs;
	struct eval *eval;
	struct eval_result result;
	const struct api_entry *entry;     /* API call that suspended the evaluation */
	const struct term *const *args;    /* call arguments, owned by eval */
	uint32_t call_id;                  /* sequence number of the call */
	char badarg_text[BADARG_TEXT_MAX]; /* details of a badarg error, or empty */
	struct api_caller caller;
	eval_job_done_cb done;
	void *arg;
};

static void job_schedule(struct job *job);

void eval_jobs_init(struct eval_jobs *jobs, struct node *node)
{
	*jobs = (struct eval_jobs){.node = node};
	queue_init(&jobs->waiting);
}

static void job_free(struct job *job)
{
	job->jobs->n_total--;
	eval_free(job->eval);
	free(job);
}

/* Runs on a worker thread and only looks up the function; the event loop thread calls it.
 * The evaluator dictates the signature. NOLINTNEXTLINE(readability-function-size) */
static enum host_call_result on_host_call(void *arg, uint32_t call, const char *module,
                                          const char *function, const struct term *const args[],
                                          size_t n_args, struct arena *arena,
                                          const struct term **ret)
{
	struct job *job = arg;

	(void)arena;
	(void)ret;
	if (n_args > API_ARGS_MAX)
		return HOST_UNDEFINED;
	job->entry = api_find(module, function, (unsigned)n_args);
	if (job->entry == NULL)
		return HOST_UNDEFINED;
	job->args = args;
	job->call_id = call;
	return HOST_PENDING;
}

static void job_run(void *arg)
{
	struct job *job = arg;

	eval_run(job->eval, &job->result);
}

/* If an API call failed with badarg, describe the invalid argument in the format of the Erlang
 * shell. */
static void describe_badarg(struct job *job, bool ok, const struct term *reason)
{
	const struct api_entry *e = job->entry;
	const char *expected;
	unsigned n;

	job->badarg_text[0] = '\0';
	if (ok || !term_is_atom(reason, "badarg"))
		return;
	n = api_find_bad_argument(e, job->args, &expected);
	if (n > 0)
		(void)snprintf(job->badarg_text, sizeof job->badarg_text,
		               "in function  %s:%s/%u\n        *** argument %u: not %s", e->module,
		               e->function, e->arity, n, expected);
}

static void job_finish(struct job *job)
{
	struct eval_result *r = &job->result;

	if (r->outcome == EVAL_EXCEPTION && r->message == NULL && job->badarg_text[0] != '\0' &&
	    term_is_atom(r->reason, "badarg"))
		r->message = job->badarg_text;
	job->done(job->arg, job->jobs->closing ? NULL : &job->result);
	job_free(job);
}

static void on_api_result(void *arg, bool ok, const struct term *value)
{
	struct job *job = arg;

	if (value != NULL)
		describe_badarg(job, ok, value);
	if (value == NULL || eval_complete_call(job->eval, job->call_id, ok, value) != ST_OK) {
		job->result = (struct eval_result){.outcome = EVAL_EXCEPTION, .klass = "error"};
		job_finish(job);
		return;
	}
	job_schedule(job);
}

static void start_waiting_jobs(struct eval_jobs *jobs)
{
	while (jobs->n_running < EVAL_JOBS_RUNNING_MAX && !queue_empty(&jobs->waiting)) {
		struct job *job = CONTAINER_OF(queue_front(&jobs->waiting), struct job, link);

		queue_remove(&job->link);
		jobs->n_waiting--;
		job_schedule(job);
	}
}

static void on_job_run_done(void *arg)
{
	struct job *job = arg;
	struct eval_jobs *jobs = job->jobs;

	jobs->n_running--;
	if (job->result.outcome == EVAL_PENDING && !jobs->closing)
		api_call(&jobs->node->api, job->entry, job->args, &job->caller, on_api_result, job);
	else
		job_finish(job);
	start_waiting_jobs(jobs);
}

static void job_schedule(struct job *job)
{
	struct eval_jobs *jobs = job->jobs;

	if (jobs->closing) {
		job_finish(job);
		return;
	}
	if (jobs->n_running >= EVAL_JOBS_RUNNING_MAX) {
		queue_push(&jobs->waiting, &job->link);
		jobs->n_waiting++;
		return;
	}
	jobs->n_running++;
	if (loop_queue_work(jobs->node->loop, job_run, on_job_run_done, job) != ST_OK) {
		jobs->n_running--;
		job->result = (struct eval_result){.outcome = EVAL_EXCEPTION, .klass = "error"};
		job_finish(job);
	}
}

enum status eval_jobs_start(struct eval_jobs *jobs, struct bytes_view text, const char *origin,
                            eval_job_done_cb done, void *arg)
{
	struct eval_host host = {.call = on_host_call};
	struct job *job;

	if (jobs->closing)
		return ST_CLOSED;
	if (jobs->n_waiting >= EVAL_JOBS_WAITING_MAX) {
		jobs->rejected++;
		return ST_BUSY;
	}
	job = xcalloc(1, sizeof *job);
	host.arg = job;
	queue_init(&job->link);
	job->jobs = jobs;
	(void)snprintf(job->caller.origin, sizeof job->caller.origin, "%s", origin);
	control_get_operator(jobs->node->control, job->caller.operator_name,
	                     sizeof job->caller.operator_name);
	job->done = done;
	job->arg = arg;
	job->eval = eval_new((const char *)text.at, text.len, &host, &eval_limits_default);
	jobs->n_total++;
	job_schedule(job);
	return ST_OK;
}

bool eval_jobs_close(struct eval_jobs *jobs)
{
	jobs->closing = true;
	while (!queue_empty(&jobs->waiting)) {
		struct job *job = CONTAINER_OF(queue_front(&jobs->waiting), struct job, link);

		queue_remove(&job->link);
		jobs->n_waiting--;
		job_finish(job);
	}
	return jobs->n_total == 0;
}
