#include "node/feature/audit/search_queue.h"

#include "node/api/api.h"
#include "node/api/host.h"

/* Allocated in the arena of its call. */
struct search_job {
	struct search_queue *queue;
	struct api_call *call;
	search_fn search;
	struct search_request request;
	json_t *filter;
	struct buf result;
	bool searched;
};

static void run_job(void *arg)
{
	struct search_job *job = arg;

	job->search(&job->request, &job->result);
	job->searched = true;
}

static void finish_first_job(struct search_queue *queue)
{
	struct search_job *job = queue->jobs[0];
	struct arena *arena = &job->call->arena;
	const bool succeeded = job->searched && buf_status(&job->result) == ST_OK;
	const struct term *text = term_binary(arena, job->result.base, job->result.len);

	queue->n--;
	for (size_t i = 0; i < queue->n; i++)
		queue->jobs[i] = queue->jobs[i + 1];
	json_decref(job->filter);
	buf_close(&job->result);
	if (succeeded)
		api_reply(job->call, term_tuple2(arena, term_atom(arena, "ok"), text));
	else
		api_error(job->call, term_atom(arena, "busy"));
}

static void on_job_done(void *arg);

static void start_first_job(struct search_queue *queue)
{
	while (queue->n > 0) {
		const struct api_host *host = queue->jobs[0]->call->host;

		if (!host->closed &&
		    loop_queue_work(host->loop, run_job, on_job_done, queue->jobs[0]) == ST_OK)
			return;
		finish_first_job(queue);
	}
}

static void on_job_done(void *arg)
{
	struct search_queue *queue = ((struct search_job *)arg)->queue;

	finish_first_job(queue);
	start_first_job(queue);
}

void search_queue_add(struct search_queue *queue, struct api_call *call, search_fn search,
                      const struct search_request *request, json_t *filter)
{
	struct search_job *job =
	    queue->n == SEARCH_JOBS_MAX ? NULL : arena_alloc(&call->arena, sizeof *job);

	if (job == NULL) {
		json_decref(filter);
		api_error(call, term_atom(&call->arena, "busy"));
		return;
	}
	*job = (struct search_job){
	    .queue = queue, .call = call, .search = search, .request = *request, .filter = filter};
	job->request.filter = filter;
	buf_init(&job->result, API_MEMORY_MAX / 2);
	queue->jobs[queue->n++] = job;
	if (queue->n == 1)
		start_first_job(queue);
}
