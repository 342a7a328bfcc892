/* Runs the searches that API calls request on a worker thread, one at a time. Node's loop only. */
#ifndef NODE_FEATURE_AUDIT_SEARCH_QUEUE_H
#define NODE_FEATURE_AUDIT_SEARCH_QUEUE_H

#include <stddef.h>

#include "node/feature/audit/search.h"

struct api_call;
struct search_job;

enum { SEARCH_JOBS_MAX = 8 };

/* A zeroed value is an empty queue. The fields are private. */
struct search_queue {
	struct search_job *jobs[SEARCH_JOBS_MAX]; /* the first one is running */
	size_t n;
};

/* A function of node/feature/audit/search.h. */
typedef void (*search_fn)(const struct search_request *request, struct buf *b);

/* Complete call later with {ok, Text}, which is what search appends, or with {error, busy}. Takes
 * ownership of filter, which replaces that of the request. The request's other pointers must stay
 * valid until the loop has ended. */
void search_queue_add(struct search_queue *queue, struct api_call *call, search_fn search,
                      const struct search_request *request, json_t *filter);

#endif
