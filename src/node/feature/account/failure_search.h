/* Collects a user's latest failed requests from the recent audit records of all nodes. HTTP thread
 * only. */
#ifndef NODE_FEATURE_ACCOUNT_FAILURE_SEARCH_H
#define NODE_FEATURE_ACCOUNT_FAILURE_SEARCH_H

#include "gateway/frontend/frontend.h"
#include "gateway/frontend/peer_round.h"
#include "lib/base/json.h"

enum { FAILURES_MAX = 10 }; /* records in a result */

/* A search. Embed it, zero it and set on_done. */
struct failure_search {
	struct peer_round round; /* private */
	/* Called once, unless the search is closed first; possibly by failure_search_start(). */
	void (*on_done)(struct failure_search *search);
	json_t *records;       /* owned; audit records without their arguments, newest first */
	size_t n_silent;       /* members that have not replied; the result lacks their records */
	int64_t gap_before_ms; /* Unix time before which the others may lack some, or 0 */
};

/* The state of failure_search_service. Zero it. The fields are private. */
struct failure_searches {
	struct frontend *frontend;
	struct queue open;
};

/* Replies to the searches of other nodes, and ends this node's after a second. */
extern const struct frontend_service_ops failure_search_service;

/* Start a search for the failures of user. The service must be running. */
void failure_search_start(struct frontend *f, struct failure_search *search, const char *user);

/* Stop a search that has been started, and free its records. */
void failure_search_close(struct failure_search *search);

#endif
