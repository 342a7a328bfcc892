/* Linearizable searches of the users' rows. The replica's loop, which must keep sending heartbeats,
 * only copies the rows, and a worker searches them. Queries run one at a time, in order. */
#ifndef NODE_FEATURE_KEYS_QUERY_H
#define NODE_FEATURE_KEYS_QUERY_H

#include "lib/base/queue.h"
#include "node/api/api.h"
#include "node/feature/keys/directory.h"

/* A search for an API call. Zero it, set the public fields, and keep it until done() is called. */
struct directory_query {
	struct api_call *call;
	const char *only_user; /* if not NULL, the copy is that of directory_open_for(); borrowed */
	/* Runs on a worker thread, which has the call's arena and handler data to itself. */
	void (*search)(struct api_call *call, const struct directory *directory);
	/* Called exactly once, on the replica's loop. search() has returned if st is ST_OK. */
	void (*done)(struct api_call *call, enum status st);
	int64_t
	    now_ms; /* Unix time of the copy, for search(), which must not read the host's clock */

	/* Private. */
	struct queue link;
	struct state_query read;
	struct directory directory;
	enum status copied;
};

/* Start a query, or start it again after it is done. done() may be called before this returns.
 * Replica's loop only. */
void directory_query_start(struct directory_query *query);

#endif
