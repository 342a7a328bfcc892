/* Tests for the two rules of lib/base/json.h. The linker wraps malloc() and realloc(). */
#include "mcp/payload.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "mcp/apps.h"
#include "mcp/footprint.h"
#include "mcp/jsonrpc.h"
#include "testing.h"

void *real_malloc(size_t size) __asm__("__real_malloc");
void *wrap_malloc(size_t size) __asm__("__wrap_malloc");
void *real_realloc(void *memory, size_t size) __asm__("__real_realloc");
void *wrap_realloc(void *memory, size_t size) __asm__("__wrap_realloc");

static unsigned allocations;
static unsigned failing_allocation; /* counted from 1 */

void *wrap_malloc(size_t size)
{
	return ++allocations == failing_allocation ? NULL : real_malloc(size);
}

void *wrap_realloc(void *memory, size_t size)
{
	return ++allocations == failing_allocation ? NULL : real_realloc(memory, size);
}

static json_t *load(const char *text)
{
	return rpc_load(text, strlen(text));
}

TEST(opaque_value_is_not_a_string)
{
	json_auto_t *values = load("[1e3, -0, \"\\ud800\", {\"a\": 1, \"a\": 2}]");
	json_t *value;
	size_t i;

	assert_int_equal(json_array_size(values), 4);
	json_array_foreach (values, i, value) {
		json_auto_t *tool = json_pack("{s:O}", "name", value);

		assert_true(payload_is_opaque(value));
		assert_false(json_is_string(value));
		assert_null(json_string_value(value));
		assert_int_equal(json_string_length(value), 0);
		assert_null(json_opt_str(tool, "name"));
		assert_int_equal(footprint_of(value), COST_STRING + payload_bytes(value).len);
	}
	assert_false(json_has_str(values, ""));
}

TEST(string_cannot_imitate_an_opaque_value)
{
	json_auto_t *value = load("\"\\u0000\\u00ff{}\"");

	assert_false(payload_is_opaque(value));
	assert_int_equal(json_string_length(value), 5);
}

TEST(opaque_ids_have_the_same_length_limit)
{
	const char *const ends[][2] = {{"\"\\ud800", "\""}, {"1.", ""}};

	for (size_t i = 0; i < 2; i++) {
		for (int digits = 100; digits <= 300; digits += 200) {
			char text[400];
			json_auto_t *root = NULL;
			struct rpc_message message;
			const char *reason;

			(void)snprintf(text, sizeof text,
			               "{\"jsonrpc\":\"2.0\",\"method\":\"ping\",\"id\":%s%0*d%s}",
			               ends[i][0], digits, 0, ends[i][1]);
			root = load(text);
			assert_int_equal(rpc_decode(root, &message, &reason),
			                 digits < RPC_ID_MAX ? ST_OK : ST_INVALID);
		}
	}
}

TEST(opaque_link_names_no_page)
{
	json_auto_t *tool = load("{\"_meta\": {\"ui\": {\"resourceUri\": \"ui://\\ud800\"}}}");

	assert_true(apps_tool_links_to(tool, NULL));
	assert_false(apps_tool_links_to(tool, "ui://"));
}

/* Ignores all results, as most code does. */
static size_t count_members_of_new_document(void)
{
	json_auto_t *document = json_object();
	json_auto_t *opaque = payload_new(text_view("{\"text\": \"a\\n\", \"number\": 1}"));

	(void)json_object_set_new(document, "replaced", json_text("\xff"));
	(void)json_object_set_new(document, "text", payload_member(opaque, "text"));
	(void)json_object_set_new(document, "expanded", payload_expand(opaque, 1));
	(void)json_object_set_new(document, "patched", payload_patched(opaque, json_object()));
	(void)json_object_set_new(document, "compact", footprint_compact(document));
	(void)json_object_set_new(document, "decoded", payload_decode(document, NULL));
	return json_object_size(document);
}

TEST(any_failed_allocation_aborts)
{
	unsigned total;

	json_abort_when_out_of_memory();
	allocations = 0;
	assert_int_equal(count_members_of_new_document(), 6);
	total = allocations;
	assert_true(total > 20);
	for (unsigned number = 1; number <= total; number++) {
		const pid_t child = fork();
		int status;

		if (child == 0) {
			(void)prctl(PR_SET_DUMPABLE, 0);
			(void)signal(SIGABRT, SIG_DFL);
			(void)close(STDERR_FILENO);
			allocations = 0;
			failing_allocation = number;
			_exit((int)count_members_of_new_document());
		}
		assert_int_equal(waitpid(child, &status, 0), child);
		assert_true(WIFSIGNALED(status));
		assert_int_equal(WTERMSIG(status), SIGABRT);
	}
}

/* Escapes are converted in runs, so they are tried at every distance from the first one. */
TEST(strings_are_converted_as_by_jansson)
{
	for (int gap = 0; gap < 140; gap++) {
		json_auto_t *string = json_sprintf("\n%*s\U0001F600\x1f\"\\\u00e9\x7f", gap, "");
		char *plain = json_dumps(string, JSON_ENCODE_ANY);
		char *ascii = json_dumps(string, JSON_ENCODE_ANY | JSON_ENSURE_ASCII);
		json_auto_t *opaque = payload_new(text_view(ascii));
		json_auto_t *decoded = payload_decode(opaque, NULL);
		AUTO_BUF written = buf_with_limit(SIZE_MAX);

		payload_write(&written, string);
		assert_string_equal(buf_text(&written), plain);
		assert_true(json_equal(decoded, string));
		free(plain);
		free(ascii);
	}
}

static bool has_member(const char *text, const char *key)
{
	json_auto_t *object = payload_new(text_view(text));
	json_auto_t *member = payload_member(object, key);

	assert_non_null(object);
	return member != NULL;
}

TEST(members_are_found_however_their_keys_are_spelled)
{
	json_auto_t *prose = payload_new(text_view("{\"text\":\"during \\\"uri\\\" \\u00f6\"}"));

	assert_true(has_member("{\"a\":\"during\",\"uri\":1}", "uri"));
	assert_true(has_member("{\"a\":\"\\u00f6\",\"\\u0075ri\":1}", "uri"));
	assert_true(has_member("{\"\\u005Fmeta\":1}", "_meta"));
	assert_true(has_member("{\"ui\\/resourceUri\":1}", "ui/resourceUri"));
	assert_true(has_member("{\"\":1}", ""));
	assert_false(has_member("{\"a\":{\"uri\":1}}", "uri"));
	assert_false(has_member("{\"a\":\"\\\\u00\"}", "uri"));
	assert_false(payload_may_have_key(prose, "uri"));
}
