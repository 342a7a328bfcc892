/* The most recent responses that this node produced and did not replicate. A client that resumes
 * such a call gets its response from here (JOURNAL_COMPLETED in mcp/journal.h). */
#include <stdlib.h>
#include <string.h>

#include "gateway/call/call.h"

enum {
	RESULT_CACHE_BYTES_MAX = 32 << 20,   /* fits at least two responses of the maximum size */
	RESULT_CACHE_ENTRY_BYTES_MIN = 4096, /* charged per entry, which bounds the search time */
};

struct cached_result {
	struct queue link;
	struct session_id session;
	uint32_t stream;
	int64_t stored_us;
	size_t len;
	uint8_t response[];
};

static size_t charge_for(size_t len)
{
	return len < RESULT_CACHE_ENTRY_BYTES_MIN ? RESULT_CACHE_ENTRY_BYTES_MIN : len;
}

/* Evict the oldest responses until none was stored before before_us and `room` bytes are free. */
static void evict(struct result_cache *cache, int64_t before_us, size_t room)
{
	struct queue *pos;
	struct queue *after;

	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): results are unlinked before they are freed */
	QUEUE_EACH (pos, after, &cache->results) {
		struct cached_result *r = CONTAINER_OF(pos, struct cached_result, link);

		if (r->stored_us >= before_us && cache->bytes + room <= RESULT_CACHE_BYTES_MAX)
			return;
		cache->bytes -= charge_for(r->len);
		queue_remove(pos);
		free(r);
	}
}

void result_cache_expire(struct gateway *gw, int64_t before_us)
{
	evict(&gw->result_cache, before_us, 0);
}

/* If the copy cannot be allocated, the cache is emptied, because it may hold the response of an
 * earlier call at the same location. */
void result_cache_put(struct gateway *gw, const struct session_id *session, uint32_t stream,
                      struct bytes_view response)
{
	struct cached_result *r;

	evict(&gw->result_cache, INT64_MIN, charge_for(response.len));
	r = malloc(sizeof *r + response.len);
	if (r == NULL) {
		result_cache_expire(gw, INT64_MAX);
		return;
	}
	r->session = *session;
	r->stream = stream;
	r->stored_us = frontend_now_us(gw->frontend);
	r->len = response.len;
	memcpy(r->response, response.at, response.len);
	queue_push(&gw->result_cache.results, &r->link);
	gw->result_cache.bytes += charge_for(r->len);
}

/* Identical mutating calls reuse a stream, so the newest response counts. */
bool result_cache_get(struct gateway *gw, const struct session_id *session, uint32_t stream,
                      struct bytes_view *ret)
{
	struct queue *results = &gw->result_cache.results;

	for (struct queue *pos = results->prev; pos != results; pos = pos->prev) {
		const struct cached_result *r = CONTAINER_OF(pos, struct cached_result, link);

		if (r->stream == stream && memcmp(&r->session, session, sizeof *session) == 0) {
			*ret = (struct bytes_view){r->response, r->len};
			return true;
		}
	}
	return false;
}
