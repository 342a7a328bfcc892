/* The messages of the policy hook. test/gateway/test_policy_hook.py covers its decisions. */
#include "gateway/call/authzen.h"

#include <stdio.h>
#include <string.h>

#include "gateway/call/policy_hook.h"
#include "gateway/core/session.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "mcp/catalog.h"
#include "mcp/payload.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/provider/provider.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

static char name[] = "web";
static struct upstream_config config = {.name = name};
static struct upstream upstream = {.config = &config};
static const struct catalog_entry entry = {
    .kind = CATALOG_METHOD, .name = "x/y", .provider = (struct provider *)&upstream};

/* Encode the evaluation of a request for a method that is passed on to the upstream. */
static bool put_request(struct buf *body, const char *principal, const char *params,
                        const char *response)
{
	json_auto_t *decoded = json_loads(params, 0, NULL);
	const struct call call = {.entry = &entry,
	                          .method = "x/y",
	                          .params = decoded,
	                          .context.caller = caller_of(principal, NULL)};
	char reason[AUTHZEN_REASON_SIZE];

	return authzen_put_request(body, &call, "x/y", text_view(response), reason);
}

TEST(caller_without_a_name_is_no_user)
{
	static const char *const cases[][2] = {
	    {"token", "\"type\":\"shared_token\",\"id\":\"(shared token)\""},
	    {MCP_PRINCIPAL_ANONYMOUS, "\"type\":\"anonymous\",\"id\":\"(anonymous caller)\""},
	    {NULL, "\"type\":\"anonymous\",\"id\":\"(anonymous caller)\""}};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		AUTO_BUF body = buf_with_limit(SIZE_MAX);

		assert_true(put_request(&body, cases[i][0], "{}", ""));
		assert_non_null(strstr(buf_text(&body), cases[i][1]));
	}
}

/* Compare a value with JSON text whose keys are sorted, and in which ' stands for ". */
static void assert_json(const json_t *value, const char *expected)
{
	char text[512] = "";

	(void)json_dumpb(value, text, sizeof text - 1, JSON_COMPACT | JSON_SORT_KEYS);
	for (char *quote = text; (quote = strchr(quote, '"')) != NULL;)
		*quote = '\'';
	assert_string_equal(text, expected);
}

/* Return the decoded evaluation of a request that has the params of all methods. */
static json_t *evaluation_of(const char *method, enum catalog_kind kind, const char *response)
{
	json_auto_t *definition = json_object();
	json_auto_t *params = json_pack("{s:{s:i}, s:i, s:i, s:i}", "arguments", "a", 1, "ref", 2,
	                                "uri", 3, "_meta", 4);
	const struct catalog_entry target = {
	    .kind = kind, .definition = definition, .provider = entry.provider};
	const struct call call = {.entry = &target, .method = method, .params = params};
	AUTO_BUF body = buf_with_limit(SIZE_MAX);
	char reason[AUTHZEN_REASON_SIZE];

	assert_true(authzen_put_request(&body, &call, "push", text_view(response), reason));
	return json_loads(buf_text(&body), 0, NULL);
}

TEST(request_has_only_the_documented_members)
{
	json_auto_t *request = evaluation_of("tools/call", CATALOG_TOOL, "");

	assert_json(request,
	            "{'action':{'name':'tools/call'},'context':{'cerbos.includeMeta':true},"
	            "'resource':{'id':'push','properties':{'arguments':{'a':1},'upstream':'web'},"
	            "'type':'tool'},'subject':{'id':'(anonymous caller)',"
	            "'properties':{'groups':[]},'type':'anonymous'}}");
}

TEST(each_action_has_its_resource_type_and_arguments)
{
	static const struct {
		const char *method;
		enum catalog_kind kind;
		const char *type;
		const char *arguments;
	} cases[] = {{"prompts/get", CATALOG_PROMPT, "prompt", "{'a':1}"},
	             {"resources/read", CATALOG_RESOURCE, "resource", "{'arguments':{'a':1}}"},
	             {"completion/complete", CATALOG_PROMPT, "prompt", "{'arguments':{'a':1}}"},
	             {"x/y", CATALOG_METHOD, "method", "{'arguments':{'a':1},'ref':2,'uri':3}"}};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		json_auto_t *request = evaluation_of(cases[i].method, cases[i].kind, "");
		const json_t *resource = json_object_get(request, "resource");

		assert_string_equal(json_get_str(resource, "type"), cases[i].type);
		assert_json(json_object_get(json_object_get(resource, "properties"), "arguments"),
		            cases[i].arguments);
	}
}

TEST(request_about_an_outcome_has_its_result_or_error)
{
	static const char *const cases[][2] = {
	    {"{\"jsonrpc\":\"2.0\",\"id\":1,\"result\":{\"b\":2}}",
	     "{'arguments':{'a':1},'result':{'b':2},'upstream':'web'}"},
	    {"{\"jsonrpc\":\"2.0\",\"id\":1,\"error\":{\"b\":2}}",
	     "{'arguments':{'a':1},'error':{'b':2},'upstream':'web'}"}};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		json_auto_t *request = evaluation_of("tools/call", CATALOG_TOOL, cases[i][0]);

		assert_json(json_object_get(request, "action"), "{'name':'tools/call:result'}");
		assert_json(json_object_get(json_object_get(request, "resource"), "properties"),
		            cases[i][1]);
	}
}

TEST(arguments_that_decoders_read_differently_are_denied)
{
	static const char *const cases[] = {"{\"a\":1,\"a\":2}", "{\"a\":\"\\ud800\"}",
	                                    "{\"a\":9007199254740993}", "{\"a\":1e999}"};
	json_auto_t *definition = json_object();
	const struct catalog_entry tool = {.kind = CATALOG_TOOL, .definition = definition};
	char reason[AUTHZEN_REASON_SIZE];

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		json_auto_t *params =
		    json_pack("{s:o}", "arguments", payload_new(text_view(cases[i])));
		const struct call call = {.entry = &tool, .method = "tools/call", .params = params};

		assert_null(authzen_decode_arguments(&call, reason));
	}
}

TEST(engine_is_not_asked_about_what_it_cannot_see)
{
	AUTO_BUF body = buf_with_limit(SIZE_MAX);

	assert_false(put_request(&body, "token", "{\"repo\":\"a\",\"Repo\":\"b\"}", ""));
	assert_false(put_request(&body, "token", "{}", "{\"id\":1,\"neither\":{}}"));
	assert_int_equal(body.len, 0);
	assert_true(put_request(&body, "token", "{}", "{\"id\":1,\"error\":{}}"));
}

TEST(undecodable_schema_does_not_disable_the_check_of_names)
{
	json_auto_t *definition = payload_new(text_view(
	    "{\"inputSchema\":{\"properties\":{\"path\":{\"default\":{\"a\":1,\"a\":2}}}}}"));
	json_auto_t *params = json_pack("{s:{s:s}}", "arguments", "PATH", "/etc");
	const struct catalog_entry tool = {.kind = CATALOG_TOOL, .definition = definition};
	const struct call call = {.entry = &tool, .method = "tools/call", .params = params};
	char reason[AUTHZEN_REASON_SIZE];

	assert_null(authzen_decode_arguments(&call, reason));
	assert_non_null(strstr(reason, "duplicate object key"));
}

static void on_denial(struct gateway_call *call, const char *denial)
{
	assert_non_null(denial);
	call->audit.denial = CALL_OUTCOME_FORBIDDEN;
}

/* The entry node marks such arguments only if it knows of the policy, which it may not yet. */
TEST(owner_denies_ambiguous_arguments_that_the_entry_node_has_passed)
{
	json_auto_t *params = json_pack("{s:s, s:s}", "repo", "a", "Repo", "b");
	struct gateway_call call = {
	    .refs = 1, .invocation = {.entry = &entry, .method = "x/y", .params = params}};

	policy_hook_ask(&call, (struct bytes_view){NULL, 0}, on_denial);
	assert_int_equal(call.audit.denial, CALL_OUTCOME_FORBIDDEN);
}

TEST(denial_always_has_a_reason)
{
	static const char *const cases[][2] = {{"{}", "the policy gave no reason"},
	                                       {"{\"reason\":\"\"}", "the policy gave no reason"},
	                                       {"{\"cerbos.response\":{\"results\":[{\"outputs\":[{"
	                                        "},{\"val\":{\"reason\":\"r\"}}]}]}}",
	                                        "r"}};
	char reason[AUTHZEN_REASON_SIZE];
	char body[256];

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		(void)snprintf(body, sizeof body, "{\"decision\":false,\"context\":%s}",
		               cases[i][0]);
		assert_int_equal(authzen_parse_response(text_view(body), reason), AUTHZEN_DENY);
		assert_string_equal(reason, cases[i][1]);
	}
}

TEST(first_reason_is_not_replaced_by_later_outputs)
{
	static const char *const cases[][2] = {
	    {"", "first"},
	    {"\"reason\":\"own\",", "own"},
	    {"\"reason_user\":{\"en\":\"user\",\"de\":\"other\"},", "user"},
	    {"\"reason_user\":{\"en\":\"user\"},\"reason\":\"own\",", "own"}};
	char reason[AUTHZEN_REASON_SIZE];
	char body[256];

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		(void)snprintf(body, sizeof body,
		               "{\"decision\":false,\"context\":{%s\"cerbos.response\":"
		               "{\"results\":[{\"outputs\":[{\"val\":{\"reason\":\"first\"}},"
		               "{\"val\":{\"reason\":\"second\"}},{}]}]}}}",
		               cases[i][0]);
		assert_int_equal(authzen_parse_response(text_view(body), reason), AUTHZEN_DENY);
		assert_string_equal(reason, cases[i][1]);
	}
}

TEST(long_reason_is_cut_between_characters)
{
	AUTO_BUF body = buf_with_limit(SIZE_MAX);
	char reason[AUTHZEN_REASON_SIZE];

	buf_printf(&body, "{\"decision\":false,\"context\":{\"reason\":\"%*s\xc3\xa9\"}}",
	           AUTHZEN_REASON_SIZE - 2, "");
	assert_int_equal(authzen_parse_response(buf_view(&body), reason), AUTHZEN_DENY);
	assert_int_equal(strlen(reason), AUTHZEN_REASON_SIZE - 2);
}
