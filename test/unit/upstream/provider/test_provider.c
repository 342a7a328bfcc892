/* Tests the example provider by calling it as the gateway does. */
/* NOLINTNEXTLINE(bugprone-suspicious-include): it has no header */
#include "../../../../examples/provider.c"
#include "call_fixture.h"

/* Start two calls: one with zero delay, which completes, and one that is canceled and gets no
 * result. */
TEST(example_provider_responds_once_unless_canceled)
{
	struct test_call immediate = {
	    .call = {.ops = &test_call_ops,
	             .params = json_pack("{s:{s:i}}", "arguments", "seconds", 0)}};
	struct test_call canceled = {
	    .call = {.ops = &test_call_ops,
	             .params = json_pack("{s:{s:i}}", "arguments", "seconds", 9)}};
	char reason[SCHEMA_REASON_MAX];
	const struct catalog_entry *entry;
	struct catalog *c;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	c = catalog_new();
	assert_int_equal(remind_register(c, &loop, reason), ST_OK);
	entry = catalog_find(c, CATALOG_TOOL, "remind");
	immediate.call.entry = canceled.call.entry = entry;
	entry->provider->start(entry->provider, &immediate.call);
	entry->provider->start(entry->provider, &canceled.call);
	entry->provider->cancel(entry->provider, &canceled.call);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_string_equal(immediate.result,
	                    "{\"content\":[{\"type\":\"text\",\"text\":\"It is time.\"}]}");
	assert_string_equal(canceled.result, "");
	assert_int_equal(uv_loop_close(&loop), 0);
	json_decref(immediate.call.params);
	json_decref(canceled.call.params);
	catalog_free(c);
}
