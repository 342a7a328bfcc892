/* What two nodes make of each other's lists, and when they notify their clients. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "upstream/catalog.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"

#include "list_helpers.h"
#include "testing.h" /* must follow headers with a struct member named "fail" */

#define UNUSED __attribute__((unused))

static struct node {
	struct upstream_set *set;
	struct upstream *up;
	json_t *publication; /* the latest one, until it is delivered */
	int64_t wall_ms;
	unsigned notifications;
} a, b;

static int64_t get_time_us(UNUSED void *arg)
{
	return 1;
}

static int64_t get_wall_ms(void *arg)
{
	return ((const struct node *)arg)->wall_ms;
}

static void on_log(UNUSED void *arg, UNUSED enum upstream_log_level level, UNUSED const char *text)
{
}

static void on_list_changed(void *arg, UNUSED const struct provider *provider,
                            UNUSED const char *list)
{
	((struct node *)arg)->notifications++;
}

static void on_publish(void *arg, UNUSED struct provider *provider, json_t *lists)
{
	struct node *node = arg;

	json_decref(node->publication);
	node->publication = json_deep_copy(lists);
}

static void open_node(struct node *node)
{
	const struct upstream_set_ops ops = {.arg = node,
	                                     .log = on_log,
	                                     .wall_ms = get_wall_ms,
	                                     .now_us = get_time_us,
	                                     .on_list_changed = on_list_changed,
	                                     .publish_lists = on_publish};
	char path[] = "/tmp/erlmcp-servers-XXXXXX";
	FILE *file = fdopen(mkstemp(path), "w");
	char error[UPSTREAM_REASON_MAX];
	enum status st;

	assert_non_null(file);
	(void)fputs("{\"mcpServers\": {\"web\": {\"url\": \"http://127.0.0.1:1\"}}}", file);
	assert_int_equal(fclose(file), 0);
	*node = (struct node){.set = NULL};
	st = upstream_set_open(path, &(struct upstream_set_options){.idle_timeout_ms = 1000}, &ops,
	                       &node->set, error);
	(void)remove(path);
	assert_int_equal(st, ST_OK);
	node->up = (struct upstream *)upstream_set_find(node->set, "web", strlen("web"));
}

static void close_node(struct node *node)
{
	upstream_set_free(node->set);
	json_decref(node->publication);
}

/* Each character of names is a tool. */
static json_t *tools_of(const char *names)
{
	json_t *tools = json_array();

	for (; *names != '\0'; names++)
		(void)json_array_append_new(tools, json_pack("{s:s#, s:{s:s}}", "name", names, 1,
		                                             "inputSchema", "type", "object"));
	return tools;
}

static void fetch(struct node *node, const char *names, enum mcp_generation generation)
{
	json_auto_t *update = json_pack("{s:o}", "tools", tools_of(names));
	json_auto_t *whole = generation == MCP_GENERATION_SESSIONLESS
	                         ? json_pack("{s:O}", "modern", update)
	                         : json_incref(update);

	update_lists(node->up, whole);
}

static bool has_tools(const struct upstream *up, enum mcp_generation generation, const char *names)
{
	json_auto_t *tools = tools_of(names);

	return json_equal(upstream_list(up, generation, CATALOG_TOOL)->items, tools) == 1;
}

static bool have_same_lists(void)
{
	json_auto_t *first = upstream_lists_encode(upstream_lists(a.up));
	json_auto_t *second = upstream_lists_encode(upstream_lists(b.up));

	return json_equal(first, second) == 1;
}

/* The sender has published last, so it never sees what the receiver has published so far. */
static void deliver(struct node *sender, struct node *receiver)
{
	json_decrefp(&receiver->publication);
	(void)sync_publication(receiver->up, sender->publication);
	json_decrefp(&sender->publication);
}

static int setup(UNUSED void **state)
{
	open_node(&a);
	open_node(&b);
	a.wall_ms = 1000;
	fetch(&a, "xy", MCP_GENERATION_SESSION);
	fetch(&a, "xy", MCP_GENERATION_SESSIONLESS);
	deliver(&a, &b);
	a.notifications = b.notifications = 0;
	return 0;
}

static int teardown(UNUSED void **state)
{
	close_node(&a);
	close_node(&b);
	return 0;
}

TEST_FIXTURE(setup, teardown);

/* The clock of b is behind. */
TEST(concurrent_changes_of_different_lists_are_both_kept)
{
	fetch(&b, "m", MCP_GENERATION_SESSIONLESS);
	fetch(&a, "s", MCP_GENERATION_SESSION);
	deliver(&a, &b);
	assert_true(has_tools(b.up, MCP_GENERATION_SESSIONLESS, "m"));
	deliver(&b, &a);
	assert_true(has_tools(a.up, MCP_GENERATION_SESSION, "s"));
	assert_true(have_same_lists());
	assert_null(a.publication);
	assert_int_equal(b.notifications, 2);
}

TEST(list_that_is_sent_once_is_that_of_its_sender)
{
	fetch(&a, "m", MCP_GENERATION_SESSIONLESS);
	deliver(&a, &b);
	fetch(&b, "s", MCP_GENERATION_SESSION);
	fetch(&a, "xy", MCP_GENERATION_SESSIONLESS);
	deliver(&a, &b);
	assert_true(has_tools(b.up, MCP_GENERATION_SESSION, "s"));
	assert_true(has_tools(b.up, MCP_GENERATION_SESSIONLESS, "xy"));
}

TEST(restarted_node_changes_a_list_that_it_has_not_received)
{
	close_node(&b);
	open_node(&b);
	b.wall_ms = 2000;
	fetch(&b, "n", MCP_GENERATION_SESSION);
	deliver(&b, &a);
	assert_true(has_tools(a.up, MCP_GENERATION_SESSION, "n"));
}

TEST(node_without_stamps_changes_a_list)
{
	json_auto_t *publication = NULL;

	fetch(&a, "n", MCP_GENERATION_SESSION);
	publication = json_deep_copy(a.publication);
	(void)json_object_set_new(publication, "tools", tools_of("o"));
	assert_true(sync_publication(a.up, publication));
	(void)json_object_del(publication, "changedMs");
	(void)json_object_set_new(publication, "tools", tools_of("p"));
	assert_true(sync_publication(a.up, publication));
}

/* Such a node passes on the stamps of the latest publication. */
TEST(node_without_stamps_changes_a_list_that_two_nodes_fetched)
{
	json_auto_t *latest = NULL;

	b.wall_ms = 2000;
	fetch(&b, "n", MCP_GENERATION_SESSION);
	fetch(&a, "n", MCP_GENERATION_SESSION);
	deliver(&a, &b);
	assert_non_null(b.publication);
	latest = json_deep_copy(b.publication);
	deliver(&b, &a);
	assert_null(a.publication);
	(void)json_object_set_new(latest, "tools", tools_of("o"));
	assert_true(sync_publication(b.up, latest));
}

TEST(newer_placeholder_yields_to_real_tools)
{
	json_auto_t *placeholder = json_pack("{s:[o]}", "tools", upstream_connect_tool_new(b.up));

	a.up->config->allows_login = true;
	update_lists(b.up, placeholder);
	deliver(&b, &a);
	deliver(&a, &b);
	assert_true(has_tools(b.up, MCP_GENERATION_SESSION, "xy"));
	assert_null(b.publication);
}

TEST(same_tools_in_any_order_are_no_change)
{
	fetch(&a, "xy", MCP_GENERATION_SESSION);
	fetch(&a, "yx", MCP_GENERATION_SESSION);
	deliver(&a, &b);
	assert_int_equal(a.notifications + b.notifications, 0);
}

/* The golden file of test/gateway/test_stored_lists.py covers what real upstreams produce. */
TEST(every_member_is_published_again)
{
	static const char text[] =
	    "{\"tools\":[],\"toolsHome\":\"/h\",\"prompts\":null,\"promptsHome\":\"\","
	    "\"handshake\":{},\"sessionless\":true,\"companion\":false,\"login\":\"Bearer\","
	    "\"later\":1,\"widgets\":[1],\"modern\":{\"tools\":true,\"widgets\":[2]},"
	    "\"changedMs\":{\"tools\":5000,\"handshake\":1,\"widgets\":7,"
	    "\"modern\":{\"tools\":5001,\"widgets\":8}}}";
	json_auto_t *publication = json_loads(text, 0, NULL);
	json_auto_t *again = NULL;

	assert_true(sync_publication(b.up, publication));
	again = upstream_lists_encode(upstream_lists(b.up));
	assert_true(json_equal(again, publication));
}

TEST(older_list_of_a_later_release_is_rejected)
{
	json_auto_t *newer = json_pack("{s:[i], s:{s:i}}", "widgets", 2, "changedMs", "widgets", 2);
	json_auto_t *older = json_pack("{s:[i], s:{s:i}}", "widgets", 1, "changedMs", "widgets", 1);

	(void)sync_publication(b.up, newer);
	(void)sync_publication(b.up, older);
	assert_true(json_equal(json_object_get(b.publication, "widgets"),
	                       json_object_get(newer, "widgets")));
}
