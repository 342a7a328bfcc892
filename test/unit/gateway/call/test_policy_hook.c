/* The settings, the HTTP request and the alarm of the policy hook, as doc/guides/policy-hook.md
 * describes them. The tests play the HTTP client and the clock. */
#include "gateway/call/policy_hook.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/call/authzen.h"
#include "lib/http/io/fetch.h"
#include "mcp/catalog.h"
#include "upstream/catalog.h"
#include "upstream/reload.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

#define PERMIT    "{\"decision\":true}"
#define MINUTE_US INT64_C(60000000)

static struct fixture {
	struct upstream_set *upstreams;
	struct gateway gateway;
	struct call_table calls;
	struct catalog_entry entry;
	struct gateway_call call;
	int64_t now_us;

	/* The latest request */
	struct http_fetch *fetch;
	char head[256];
	int64_t timeout_ms;
	size_t body_max;

	char decision[AUTHZEN_REASON_SIZE]; /* "permit", or the reason for a denial */
	char alarm[FRONTEND_LOG_MAX];       /* empty unless it is raised */
} fixture;

/* --- The environment, to which the linker redirects the gateway (--wrap) --------------------- */

#define WRAP(type, name, parameters)   \
	type __wrap_##name parameters; \
	type __wrap_##name parameters

#define UNUSED __attribute__((unused))

WRAP(int64_t, frontend_now_us, (UNUSED const struct frontend *f))
{
	return fixture.now_us;
}

WRAP(void, frontend_set_alarm, (UNUSED struct frontend * f, enum alarm alarm, const char *detail))
{
	assert_int_equal(alarm, ALARM_POLICY_HOOK);
	(void)snprintf(fixture.alarm, sizeof fixture.alarm, "%s", detail == NULL ? "" : detail);
}

WRAP(enum status, http_pool_open, (UNUSED struct uv_loop_s * loop, UNUSED struct http_pool **ret))
{
	return ST_OK;
}

WRAP(enum status, http_fetch_start,
     (struct http_fetch * fetch, UNUSED struct http_pool *pool,
      const struct http_client_request *request, size_t body_max,
      void (*on_done)(struct http_fetch *fetch)))
{
	(void)snprintf(fixture.head, sizeof fixture.head, "%s %s\n%s", request->method,
	               request->url, request->headers);
	fixture.timeout_ms = request->timeout_ms;
	fixture.body_max = body_max;
	fixture.fetch = fetch;
	fetch->on_done = on_done;
	return ST_OK;
}

static void on_log(UNUSED void *arg, UNUSED enum upstream_log_level level, UNUSED const char *text)
{
}

/* Prepare a call to an upstream whose policy has these members after its URL. */
static void configure(const char *members)
{
	static const struct upstream_set_ops ops = {.log = on_log};
	char path[] = "/tmp/erlmcp-servers-XXXXXX";
	FILE *file = fdopen(mkstemp(path), "w");
	char error[UPSTREAM_REASON_MAX];
	enum status st;

	assert_non_null(file);
	(void)fprintf(file,
	              "{\"mcpServers\": {\"git\": {\"command\": \"x\", "
	              "\"policy\": {\"url\": \"http://${ERLMCP_TEST_UNSET:-engine}/\"%s}}}}",
	              members);
	assert_int_equal(fclose(file), 0);
	fixture = (struct fixture){.gateway.calls = &fixture.calls,
	                           .entry = {.kind = CATALOG_METHOD, .name = "x/y"},
	                           .call = {.refs = 1,
	                                    .gateway = &fixture.gateway,
	                                    .invocation = {.entry = &fixture.entry,
	                                                   .method = "x/y",
	                                                   .context.request_id = "abc-1"}},
	                           .now_us = 10 * MINUTE_US};
	st = upstream_set_open(path, &(struct upstream_set_options){.idle_timeout_ms = 1000}, &ops,
	                       &fixture.upstreams, error);
	(void)remove(path);
	assert_int_equal(st, ST_OK);
	fixture.entry.provider = upstream_set_find(fixture.upstreams, "git", strlen("git"));
}

static int teardown(UNUSED void **state)
{
	upstream_set_free(fixture.upstreams);
	return 0;
}

TEST_FIXTURE(NULL, teardown);

static void on_decision(UNUSED struct gateway_call *call, const char *denial)
{
	(void)snprintf(fixture.decision, sizeof fixture.decision, "%s",
	               denial == NULL ? "permit" : denial);
}

/* Ask about the call, and end the request in this way. failure is empty for a complete response. */
static void evaluate(unsigned code, const char *body, const char *failure)
{
	fixture.fetch = NULL;
	policy_hook_ask(&fixture.call, text_view(""), on_decision);
	assert_non_null(fixture.fetch);
	fixture.fetch->code = code;
	fixture.fetch->body = buf_with_limit(SIZE_MAX);
	buf_printf(&fixture.fetch->body, "%s", body);
	(void)snprintf(fixture.fetch->failure, sizeof fixture.fetch->failure, "%s", failure);
	fixture.fetch->on_done(fixture.fetch);
}

static void advance(int64_t span_us)
{
	fixture.now_us += span_us;
	policy_hook_tick(&fixture.gateway, fixture.now_us);
}

/* --- Tests ----------------------------------------------------------------------------------- */

TEST(request_has_the_settings_and_the_request_id)
{
	configure(", \"timeout\": 30, \"headers\": {\"X-Team\": \"a\"}");
	evaluate(200, PERMIT, "");
	assert_string_equal(fixture.head, "POST http://engine/\n"
	                                  "X-Team: a\n"
	                                  "Content-Type: application/json\n"
	                                  "X-Request-ID: abc-1\n");
	assert_int_equal(fixture.timeout_ms, 30000);
	assert_int_equal(fixture.body_max, 65536);
}

TEST(defaults_are_five_seconds_and_no_check_of_results)
{
	configure("");
	evaluate(200, PERMIT, "");
	assert_int_equal(fixture.timeout_ms, 5000);
	assert_true(policy_hook_checks_call(&fixture.call));
	assert_false(policy_hook_checks_result(&fixture.call));
}

TEST(errors_of_the_gateway_are_not_evaluated)
{
	configure(", \"results\": true");
	assert_true(policy_hook_checks_result(&fixture.call));
	fixture.call.invocation.failed = true;
	assert_false(policy_hook_checks_result(&fixture.call));
	fixture.call.invocation.failed = false;
	fixture.call.invocation.limited = true;
	assert_false(policy_hook_checks_result(&fixture.call));
}

TEST(decisions_are_not_cached_and_raise_no_alarm)
{
	configure("");
	evaluate(200, PERMIT, "");
	assert_string_equal(fixture.decision, "permit");
	evaluate(200, "{\"decision\":false,\"context\":{\"reason\":\"rule 7\"}}", "");
	assert_string_equal(fixture.decision, "rule 7");
	assert_string_equal(fixture.alarm, "");
}

TEST(only_the_alarm_has_the_cause_of_a_failure)
{
	static const struct {
		unsigned code;
		const char *body;
		const char *failure;
		const char *cause;
	} cases[] = {
	    {200, "{\"result\":" PERMIT "}", "", "HTTP status 200 without a boolean \"decision\"."},
	    {401, PERMIT, "", "HTTP status 401."},
	    {200, PERMIT, "timed out", "calls to git are denied: timed out."}};

	configure("");
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		evaluate(cases[i].code, cases[i].body, cases[i].failure);
		assert_non_null(strstr(fixture.alarm, cases[i].cause));
		assert_string_equal(
		    fixture.decision,
		    "the policy engine returned no decision. An operator must check "
		    "the policy_hook alarm in `erlmcp-admin status`");
	}
}

TEST(alarm_ends_two_minutes_after_the_latest_failure)
{
	configure("");
	evaluate(500, "", "");
	advance(MINUTE_US);
	evaluate(500, "", "");
	evaluate(200, PERMIT, "");
	advance(2 * MINUTE_US - 1);
	assert_string_not_equal(fixture.alarm, "");
	advance(1);
	assert_string_equal(fixture.alarm, "");
}
