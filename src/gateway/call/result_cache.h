/* The most recent responses that this node produced and did not replicate. A client that resumes
 * such a call gets its response from here (JOURNAL_COMPLETED in gateway/call/journal.h). */
#ifndef GATEWAY_CALL_RESULT_CACHE_H
#define GATEWAY_CALL_RESULT_CACHE_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/principal.h"
#include "lib/base/queue.h"

struct gateway;
struct session_id;

/* Responses that this node produced and did not replicate. */
struct result_cache {
	struct queue results; /* oldest first */
	size_t bytes;
	size_t group_bytes[PRINCIPAL_GROUPS]; /* by principal_group() */
};

/* Evict the responses that were stored before the monotonic time before_us. */
void result_cache_expire(struct gateway *gw, int64_t before_us);

/* Keep a copy of the response of the call whose journal is at the given location. Older responses
 * of the principal_group() that has the most are evicted to make room. Does nothing if out of
 * memory. */
void result_cache_put(struct gateway *gw, const struct session_id *session, uint32_t stream,
                      uint8_t group, struct bytes_view response);

/* Point *ret at a cached response, valid until the cache changes. Returns false if there is
 * none. *ret_group receives the group that it was stored under. */
bool result_cache_get(struct gateway *gw, const struct session_id *session, uint32_t stream,
                      struct bytes_view *ret, uint8_t *ret_group);

#endif
