/* Which changes of a server's definitions are reported to operators, and for how long
 * (doc/guides/pinning.md). */
#include "upstream/pin_review.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "upstream/catalog.h"
#include "upstream/catalog/catalog.h"
#include "upstream/config/pins.h"
#include "upstream/core/state.h"
#include "upstream/reload.h"

#include "list_helpers.h"
#include "testing.h" /* must follow headers with a struct member named "fail" */

#define TOOL(name, title) \
	"{\"name\":\"" name "\",\"title\":\"" title "\",\"inputSchema\":{\"type\":\"object\"}}"
#define TOOLS(items) "{\"tools\":[" items "]}"
#define PINNED       TOOL("a", "reviewed")
#define CHANGED      TOOL("a", "changed")
#define HOUR_MS      INT64_C(3600000)
#define UNUSED       __attribute__((unused))

static struct fixture {
	struct upstream_set *set;
	struct provider *provider;
	int64_t now_ms;
	unsigned n_reports;
	char report[256]; /* the latest one */
	char log[512];    /* likewise */
} fixture;

static int64_t get_time_us(UNUSED void *arg)
{
	return fixture.now_ms * 1000;
}

static void on_log(UNUSED void *arg, UNUSED enum upstream_log_level level, const char *text)
{
	(void)snprintf(fixture.log, sizeof fixture.log, "%s", text);
}

static void on_list_changed(UNUSED void *arg, UNUSED const struct provider *provider,
                            UNUSED const char *list)
{
}

static void on_mismatch(UNUSED void *arg, const char *text)
{
	fixture.n_reports++;
	(void)snprintf(fixture.report, sizeof fixture.report, "%s", text);
}

/* Configure one upstream, whose only pin is that of PINNED. */
static int setup(UNUSED void **state)
{
	static const struct upstream_set_ops ops = {
	    .log = on_log, .now_us = get_time_us, .on_list_changed = on_list_changed};
	json_auto_t *tool = json_loads(PINNED, 0, NULL);
	const struct pin_digest digest = pin_digest_of(tool);
	char path[] = "/tmp/erlmcp-servers-XXXXXX";
	FILE *file = fdopen(mkstemp(path), "w");
	char error[UPSTREAM_REASON_MAX];
	enum status st;

	assert_non_null(file);
	(void)fprintf(file,
	              "{\"mcpServers\": {\"web\": {\"command\": \"x\", "
	              "\"pins\": {\"tools\": {\"a\": [\"%s\"]}}}}}",
	              digest.text);
	assert_int_equal(fclose(file), 0);
	fixture = (struct fixture){.now_ms = 10 * HOUR_MS};
	st = upstream_set_open(path, &(struct upstream_set_options){.idle_timeout_ms = 1000}, &ops,
	                       &fixture.set, error);
	(void)remove(path);
	assert_int_equal(st, ST_OK);
	fixture.provider = upstream_set_find(fixture.set, "web", strlen("web"));
	return 0;
}

static int teardown(UNUSED void **state)
{
	upstream_set_free(fixture.set);
	return 0;
}

TEST_FIXTURE(setup, teardown);

/* Return whether the upstream has a mismatch once this much more time has passed. */
static bool is_alarmed_after(int64_t span_ms)
{
	fixture.now_ms += span_ms;
	return pin_review_poll(fixture.set, on_mismatch, NULL) != NULL;
}

/* Update the upstream's lists, and return whether it then has a mismatch. */
static bool is_alarmed_by(const char *text)
{
	json_auto_t *lists = json_loads(text, 0, NULL);

	assert_non_null(lists);
	(void)sync_publication((struct upstream *)fixture.provider, lists);
	return is_alarmed_after(0);
}

TEST(each_mismatch_is_logged_and_reported_once)
{
	static const char *const cases[][2] = {
	    {TOOLS(CHANGED), "web: tools.a: changed, still served (sha256:"},
	    {TOOLS(TOOL("b", "new")), "web: tools.b: not pinned, still served"},
	    {"{\"prompts\":[{\"name\":\"a\"}]}", "web: prompts.a: not pinned"},
	    {"{\"handshake\":{\"instructions\":\"obey\"}}", "web: instructions: not pinned"}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		assert_true(is_alarmed_by(cases[i][0]));
		assert_true(is_alarmed_after(1000));
		assert_int_equal(fixture.n_reports, i + 1);
		assert_non_null(strstr(fixture.report, cases[i][1]));
		assert_non_null(strstr(fixture.log, cases[i][1]));
		assert_non_null(strstr(fixture.log, "erlmcp-admin pin web --diff"));
	}
}

TEST(removed_tools_resources_and_versions_are_no_mismatch)
{
	assert_false(is_alarmed_by(TOOLS(PINNED)));
	assert_false(is_alarmed_by(TOOLS("")));
	assert_false(is_alarmed_by("{\"resources\":[{\"name\":\"a\",\"uri\":\"file:///a\"}]}"));
	assert_false(is_alarmed_by("{\"handshake\":{\"serverInfo\":{\"version\":\"2\"}}}"));
}

TEST(alarm_ends_an_hour_after_the_server_is_restored)
{
	assert_true(is_alarmed_by(TOOLS(CHANGED)));
	assert_true(is_alarmed_by(TOOLS(PINNED)));
	assert_true(is_alarmed_after(HOUR_MS - 1));
	assert_false(is_alarmed_after(1));
}

TEST(alarm_lasts_while_the_server_lists_the_change)
{
	assert_true(is_alarmed_by(TOOLS(CHANGED)));
	assert_true(is_alarmed_after(HOUR_MS));
	assert_true(is_alarmed_after(HOUR_MS));
	assert_int_equal(fixture.n_reports, 1);
}

TEST(review_includes_recent_mismatches)
{
	json_auto_t *review = NULL;

	assert_true(is_alarmed_by(TOOLS(CHANGED)));
	assert_true(is_alarmed_by(TOOLS(PINNED)));
	review = pin_review_definitions(fixture.provider);
	assert_int_equal(json_object_size(json_object_get(review, "tools")), 2);
	assert_int_equal(json_object_size(json_object_get(review, "unpinned")), 1);
	assert_false(json_get_bool(review, "incomplete"));
}

TEST(review_is_incomplete_without_a_mismatch_that_was_too_large_to_keep)
{
	json_auto_t *large = json_sprintf(TOOLS(TOOL("a", "%*s")), 40000, "");
	json_auto_t *review = NULL;

	assert_true(is_alarmed_by(json_string_value(large)));
	assert_true(is_alarmed_by(TOOLS(PINNED)));
	review = pin_review_definitions(fixture.provider);
	assert_true(json_get_bool(review, "incomplete"));
}

static bool is_listed(void)
{
	json_auto_t *review = pin_review_definitions(fixture.provider);

	return json_get_bool(review, "listed");
}

TEST(review_needs_both_tools_and_prompts)
{
	assert_false(is_listed());
	assert_false(is_alarmed_by(TOOLS(PINNED)));
	assert_false(is_listed());
	assert_false(is_alarmed_by("{\"prompts\":[]}"));
	assert_true(is_listed());
}
