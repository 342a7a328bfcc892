#include "gateway/catalog/change_queue.h"

#include <inttypes.h>
#include <stdio.h>

#include "lib/base/json_text.h"
#include "mcp/jsonrpc.h"

enum { SOURCE_KEY_MAX = 320 };

/* Return the changes of the source that a change belongs to. */
static json_t *open_source(struct change_queue *queue, const json_t *change)
{
	const char *upstream = json_get_str(change, "upstream");
	char key[SOURCE_KEY_MAX];

	(void)snprintf(key, sizeof key, "%d%d %lld %lld %s", json_object_get(change, "uri") != NULL,
	               json_object_get(change, "list") != NULL, json_get_int(change, "session"),
	               json_get_int(change, "principal"), upstream);
	if (queue->sources == NULL)
		queue->sources = json_object();
	if (json_object_get(queue->sources, key) == NULL)
		(void)json_object_set_new_nocheck(queue->sources, key, json_object());
	return json_object_get(queue->sources, key);
}

void change_queue_add(struct change_queue *queue, json_t *change)
{
	const char *uri = json_opt_str(change, "uri");
	const char *key = uri != NULL ? uri : json_opt_str(change, "list");
	json_t *source = open_source(queue, change);
	char unique[24];

	if (key == NULL && json_object_size(source) >= CHANGE_QUEUE_METHODS_MAX) {
		json_decref(change);
		return;
	}
	if (uri != NULL && json_object_size(source) >= CHANGE_QUEUE_URIS_MAX) {
		(void)json_object_clear(source);
		(void)json_object_del(change, "uri");
		(void)json_object_set_new(change, "resources", json_true());
		key = NULL;
	}
	(void)snprintf(unique, sizeof unique, " %" PRIu64, queue->sequence++);
	(void)json_object_set_new_nocheck(source, key != NULL ? key : unique, change);
}

/* Remove the first change of the first source, and move that source to the end. */
static void advance(struct change_queue *queue)
{
	void *turn = json_object_iter(queue->sources);
	json_auto_t *source = json_incref(json_object_iter_value(turn));
	char key[SOURCE_KEY_MAX];

	(void)snprintf(key, sizeof key, "%s", json_object_iter_key(turn));
	(void)json_object_del(source, json_object_iter_key(json_object_iter(source)));
	(void)json_object_del(queue->sources, key);
	if (json_object_size(source) > 0)
		(void)json_object_set_nocheck(queue->sources, key, source);
}

/* A source is empty only after memory ran out. */
static void put_next(const struct change_queue *queue, struct buf *event)
{
	json_t *source = json_object_iter_value(json_object_iter(queue->sources));
	const json_t *change = json_object_iter_value(json_object_iter(source));

	rpc_put_value(event, change != NULL ? change : json_null());
}

void change_queue_take(struct change_queue *queue, struct buf *event)
{
	buf_printf(event, "{\"changes\":[");
	put_next(queue, event);
	advance(queue);
	while (!change_queue_is_empty(queue)) {
		const size_t len = event->len;

		buf_u8(event, ',');
		put_next(queue, event);
		if (event->len + 2 > CHANGE_BATCH_BYTES_MAX) {
			event->len = len;
			break;
		}
		advance(queue);
	}
	buf_printf(event, "]}");
}

bool change_queue_is_empty(const struct change_queue *queue)
{
	return json_object_size(queue->sources) == 0;
}

void change_queue_clear(struct change_queue *queue)
{
	json_decref(queue->sources);
	queue->sources = NULL;
}
