/* Tests the example provider by calling it as the gateway does. */
/* NOLINTNEXTLINE(bugprone-suspicious-include): it has no header */
#include "../../../examples/provider.c"
#include "call_fixture.h"

/* Start two calls: one with zero delay, which completes, and one that is canceled and gets no
 * result. */
TEST(the_example_answers_once_unless_it_is_cancelled)
{
	struct asker now = {.call = {.ops = &asker_ops,
	                             .params = json_pack("{s:{s:i}}", "arguments", "seconds", 0)}};
	struct asker never = {
	    .call = {.ops = &asker_ops,
	             .params = json_pack("{s:{s:i}}", "arguments", "seconds", 9)}};
	char why[SCHEMA_WHY_MAX];
	const struct offer *offer;
	struct catalog *c;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(catalog_new(&c), ST_OK);
	assert_int_equal(remind_open(c, &loop, why), ST_OK);
	offer = catalog_find(c, OFFER_TOOL, "remind");
	now.call.offer = never.call.offer = offer;
	offer->provider->begin(offer->provider, &now.call);
	offer->provider->begin(offer->provider, &never.call);
	offer->provider->cancel(offer->provider, &never.call);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_string_equal(now.said,
	                    "{\"content\":[{\"type\":\"text\",\"text\":\"It is time.\"}]}");
	assert_string_equal(never.said, "");
	assert_int_equal(uv_loop_close(&loop), 0);
	json_decref(now.call.params);
	json_decref(never.call.params);
	catalog_free(c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(the_example_answers_once_unless_it_is_cancelled),
	};

	return RUN_TESTS(tests);
}
