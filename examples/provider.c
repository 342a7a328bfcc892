/* Example of a tool written in C: "remind" returns a message after the given number of seconds.
 * Like every provider, it implements src/upstream/provider/provider.h. Tested by
 * test/unit/upstream/provider/test_provider.c. */
#include <stdlib.h>
#include <uv.h>

#include "upstream/provider/provider.h"
#include "upstream/provider/result.h"

struct reminder {
	uv_timer_t timer;
	struct call *call;
};

static void on_closed(uv_handle_t *timer)
{
	free(timer->data);
}

static void on_timer(uv_timer_t *timer)
{
	const struct reminder *r = timer->data;
	static const uint8_t text[] = "It is time.";

	uv_close((uv_handle_t *)timer, on_closed);
	provider_result_send(r->call, (struct bytes_view){text, sizeof text - 1}, NULL);
}

static void remind_begin(struct provider *p, struct call *c)
{
	json_t *seconds = payload_member(json_object_get(c->params, "arguments"), "seconds");
	const uint64_t delay_ms = 1000 * (uint64_t)json_integer_value(seconds);
	struct reminder *r = calloc(1, sizeof *r);

	(void)p;
	json_decref(seconds);
	if (r == NULL) {
		provider_result_send(c, (struct bytes_view){NULL, 0}, "out of memory");
		return;
	}
	r->call = c;
	r->timer.data = c->provider_data = r;
	(void)uv_timer_init(c->entry->provider_data, &r->timer); /* the gateway's loop */
	(void)uv_timer_start(&r->timer, on_timer, delay_ms, 0);
}

static void remind_cancel(struct provider *p, struct call *c)
{
	struct reminder *r = c->provider_data;

	(void)p;
	uv_close((uv_handle_t *)&r->timer, on_closed);
}

/* Add the "remind" tool to the catalog. Its timers run on loop. */
static enum status remind_register(struct catalog *catalog, uv_loop_t *loop,
                                   char error[SCHEMA_REASON_MAX])
{
	static struct provider provider = {.start = remind_begin, .cancel = remind_cancel};
	struct catalog_entry_spec entry = {
	    .kind = CATALOG_TOOL, .provider = &provider, .provider_data = loop};
	enum status st;

	entry.definition = json_pack("{s:s, s:{s:s, s:{s:{s:s}}}}", "name", "remind", "inputSchema",
	                             "type", "object", "properties", "seconds", "type", "integer");
	st = catalog_add(catalog, &entry, error);
	json_decref(entry.definition);
	return st;
}
