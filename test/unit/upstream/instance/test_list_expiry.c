/* Tests for when a running instance requests its lists again. */
#include <string.h>

#include "mcp/client/client.h"
#include "upstream/catalog/catalog.h"
#include "upstream/catalog/entries.h"
#include "upstream/config/config.h"
#include "upstream/instance/lists.h"
#include "upstream/instance/state.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

struct fixture {
	struct upstream_config config;
	struct upstream up;
	struct instance inst;
	int64_t now_ms;
};

static void respond(struct fixture *f, uint64_t id, const char *result)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	buf_printf(&text, "{\"jsonrpc\":\"2.0\",\"id\":%d,\"result\":%s}", (int)id, result);
	mcp_client_feed_message(f->inst.client, f->now_ms,
	                        &(struct mcp_incoming){.text = buf_view(&text)});
}

/* Let time pass, and return whether the instance has requested its tools, which it then gets. */
static bool lists_after(struct fixture *f, int64_t ms)
{
	struct mcp_client_event event;
	uint64_t id = 0;

	f->now_ms += ms;
	instance_refresh_expired_lists(&f->inst, f->now_ms);
	mcp_client_tick(f->inst.client, f->now_ms);
	while (mcp_client_next_event(f->inst.client, &event)) {
		if (event.type == CLIENT_EV_SEND &&
		    strcmp(event.message->rpc.method, "tools/list") == 0)
			id = event.message->request_id;
	}
	if (id != 0)
		respond(f, id, "{\"tools\":[]}");
	return id != 0;
}

/* Set up a stdio instance that has just listed its tools. */
static void setup(struct fixture *f, enum instance_role role)
{
	const struct mcp_client_config config = {.timeout_ms = 1000};

	*f = (struct fixture){.up.config = &f->config};
	f->inst = (struct instance){.upstream = &f->up, .role = role, .state = INSTANCE_READY};
	f->inst.lists.received[MCP_GENERATION_SESSION] = (1U << CATALOG_KINDS) - 1;
	queue_init(&f->inst.calls);
	f->inst.client = mcp_client_new(&config, 0);
	respond(f, 1, "{\"protocolVersion\":\"2025-11-25\",\"capabilities\":{\"tools\":{}}}");
	assert_true(lists_after(f, 0));
}

TEST(own_lists_expire_without_counting_as_use)
{
	json_auto_t *templates = json_object();
	char url[] = "http://a/mcp";
	struct fixture f;

	setup(&f, INSTANCE_ASSIGNED);
	f.config.url = url;
	f.config.user_templates = templates;
	for (int i = 0; i < 2; i++) {
		assert_false(lists_after(&f, UPSTREAM_REFRESH_MS - 1));
		assert_true(lists_after(&f, 1));
	}
	assert_int_equal(f.inst.last_used_ms, 0);
	mcp_client_free(f.inst.client);
}

TEST(busy_process_is_asked_later)
{
	struct queue call;
	struct fixture f;

	setup(&f, INSTANCE_UNASSIGNED);
	assert_true(lists_after(&f, UPSTREAM_REFRESH_MS));
	queue_push(&f.inst.calls, &call);
	assert_false(lists_after(&f, UPSTREAM_REFRESH_MS));
	assert_true(lists_after(&f, UPSTREAM_REFRESH_MS));
	mcp_client_free(f.inst.client);
}
