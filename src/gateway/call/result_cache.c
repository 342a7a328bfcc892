#include "gateway/call/result_cache.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/call/call.h"
#include "gateway/core/state.h"

enum {
	RESULT_CACHE_BYTES_MAX = 32 << 20,   /* fits at least two responses of the maximum size */
	RESULT_CACHE_ENTRY_BYTES_MIN = 4096, /* charged per entry, which bounds the search time */
};

struct cached_result {
	struct queue link;
	struct session_id session;
	uint32_t stream;
	uint8_t group;
	int64_t stored_us;
	size_t len;
	uint8_t response[] __attribute__((counted_by(len)));
};

static size_t charge_for(size_t len)
{
	return len < RESULT_CACHE_ENTRY_BYTES_MIN ? RESULT_CACHE_ENTRY_BYTES_MIN : len;
}

static void remove_result(struct result_cache *cache, struct cached_result *r)
{
	cache->bytes -= charge_for(r->len);
	cache->group_bytes[r->group] -= charge_for(r->len);
	queue_remove(&r->link);
	free(r);
}

/* Evict the oldest response of the user who has the most bytes, counting `room` for `group`. */
static void evict_one(struct result_cache *cache, uint8_t group, size_t room)
{
	struct queue *pos = cache->results.next;
	size_t largest = 0;
	unsigned victim = 0;

	for (unsigned i = 0; i < PRINCIPAL_GROUPS; i++) {
		const size_t bytes = cache->group_bytes[i] + (i == group ? room : 0);

		if (cache->group_bytes[i] > 0 && bytes > largest) {
			largest = bytes;
			victim = i;
		}
	}
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): results are unlinked before they are freed */
	while (CONTAINER_OF(pos, struct cached_result, link)->group != victim)
		pos = pos->next;
	remove_result(cache, CONTAINER_OF(pos, struct cached_result, link));
}

void result_cache_expire(struct gateway *gw, int64_t before_us)
{
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): results are unlinked before they are freed */
	QUEUE_EACH (struct cached_result, r, &gw->calls->result_cache.results, link) {
		if (r->stored_us >= before_us)
			return;
		remove_result(&gw->calls->result_cache, r);
	}
}

/* If the copy cannot be allocated, the cache is emptied, because it may hold the response of an
 * earlier call at the same location. */
void result_cache_put(struct gateway *gw, const struct session_id *session, uint32_t stream,
                      uint8_t group, struct bytes_view response)
{
	struct result_cache *cache = &gw->calls->result_cache;
	struct cached_result *r;

	while (cache->bytes > 0 && cache->bytes + charge_for(response.len) > RESULT_CACHE_BYTES_MAX)
		evict_one(cache, group, charge_for(response.len));
	r = malloc(sizeof *r + response.len);
	if (r == NULL) {
		result_cache_expire(gw, INT64_MAX);
		return;
	}
	r->session = *session;
	r->stream = stream;
	r->group = group;
	r->stored_us = frontend_now_us(gw->frontend);
	r->len = response.len;
	memcpy(r->response, response.at, response.len);
	queue_push(&cache->results, &r->link);
	cache->bytes += charge_for(r->len);
	cache->group_bytes[group] += charge_for(r->len);
}

/* Identical mutating calls reuse a stream, so the newest response counts. */
bool result_cache_get(struct gateway *gw, const struct session_id *session, uint32_t stream,
                      struct bytes_view *ret, uint8_t *ret_group)
{
	struct queue *results = &gw->calls->result_cache.results;

	for (struct queue *pos = results->prev; pos != results; pos = pos->prev) {
		const struct cached_result *r = CONTAINER_OF(pos, struct cached_result, link);

		if (r->stream == stream && memcmp(&r->session, session, sizeof *session) == 0) {
			*ret = (struct bytes_view){r->response, r->len};
			*ret_group = r->group;
			return true;
		}
	}
	return false;
}
