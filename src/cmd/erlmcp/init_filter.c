#include "cmd/erlmcp/init_filter.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "node/cli/cli.h"
#include "upstream/config/entry.h"
#include "upstream/config/layout.h"

/* Only the node knows the value of a reference or a mask, and where a relative path starts. */
static bool is_literal_program(const char *text)
{
	const bool is_relative = text[0] != '/' && strchr(text, '/') != NULL;

	return text[0] != '\0' && !is_relative && strpbrk(text, "$~<") == NULL;
}

static bool is_script(const char *argument)
{
	static const char *const suffixes[] = {".cjs", ".jar", ".js", ".mjs",
	                                       ".py",  ".rb",  ".sh", ".ts"};
	const char *suffix = strrchr(argument, '.');

	for (size_t i = 0; argument[0] == '/' && suffix != NULL && i < ARRAY_LEN(suffixes); i++) {
		if (strcmp(suffix, suffixes[i]) == 0)
			return true;
	}
	return false;
}

static void append_line(struct buf *out, const char *text)
{
	printable_text(out, text);
	buf_printf(out, "\n");
}

static void append_program(struct buf *out, const char *server, const char *program)
{
	if (!is_literal_program(program))
		return;
	printable_text(out, server);
	buf_printf(out, "\t");
	append_line(out, program);
}

static bool list_programs(const json_t *file, struct buf *out)
{
	const char *name;
	json_t *entry;

	json_object_foreach (upstream_config_entries(file), name, entry) {
		const char *command = json_get_str(entry, "command");
		const char *first =
		    json_string_value(json_array_get(json_object_get(entry, "args"), 0));
		const bool has_own_path =
		    json_object_get(json_object_get(entry, "env"), "PATH") != NULL;

		if (upstream_config_is_disabled(entry))
			continue;
		if (command[0] == '/' || !has_own_path)
			append_program(out, name, command);
		if (first != NULL && is_script(first))
			append_program(out, name, first);
	}
	return true;
}

static bool list_secrets(const json_t *listing, struct buf *out)
{
	const json_t *secret;
	size_t i;

	json_array_foreach (listing, i, secret) {
		if (json_get_int(secret, "updated_ms") > 0)
			append_line(out, json_get_str(secret, "name"));
	}
	return true;
}

static bool list_members(const json_t *status, struct buf *out)
{
	const json_t *member;
	size_t i;

	json_array_foreach (json_object_get(status, "members"), i, member) {
		if (json_get_bool(member, "member"))
			append_line(out, json_get_str(member, "name"));
	}
	return json_get_bool(status, "serving") && json_opt_str(status, "change") == NULL;
}

static bool check_result(const json_t *response, struct buf *out)
{
	const json_t *result = json_object_get(response, "result");
	const json_t *first = json_array_get(json_object_get(result, "content"), 0);

	if (result == NULL)
		printable_text(out, json_get_str(json_object_get(response, "error"), "message"));
	else if (json_get_bool(result, "isError"))
		printable_text(out, json_get_str(first, "text"));
	else
		return true;
	return false;
}

static bool list_harmless_tools(const json_t *response, struct buf *out)
{
	const json_t *tools = json_object_get(json_object_get(response, "result"), "tools");
	const json_t *tool;
	size_t i;

	if (!check_result(response, out))
		return false;
	buf_printf(out, "%zu\n", json_array_size(tools));
	json_array_foreach (tools, i, tool) {
		const json_t *required =
		    json_object_get(json_object_get(tool, "inputSchema"), "required");

		if (json_get_bool(json_object_get(tool, "annotations"), "readOnlyHint") &&
		    json_array_size(required) == 0)
			append_line(out, json_get_str(tool, "name"));
	}
	return true;
}

/* Return the last value that is not a request or notification, or NULL. */
static json_t *read_last_value(void)
{
	json_t *last = NULL;
	json_t *value;

	while ((value = json_loadf(stdin, JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL, NULL)) != NULL) {
		if (json_object_get(value, "method") != NULL) {
			json_decref(value);
			continue;
		}
		json_decref(last);
		last = value;
	}
	return last;
}

int init_filter_main(const char *filter)
{
	static const struct {
		const char *name;
		bool (*run)(const json_t *input, struct buf *out);
	} filters[] = {{"programs", list_programs},
	               {"secrets", list_secrets},
	               {"members", list_members},
	               {"tools", list_harmless_tools},
	               {"result", check_result}};
	json_auto_t *input = read_last_value();
	AUTO_BUF out = buf_with_limit(SIZE_MAX);
	bool succeeded = false;

	for (size_t i = 0; input != NULL && i < ARRAY_LEN(filters); i++) {
		if (strcmp(filter, filters[i].name) == 0)
			succeeded = filters[i].run(input, &out);
	}
	if (out.len > 0)
		(void)fwrite(out.base, 1, out.len, stdout);
	return succeeded ? CLI_OK : CLI_FAILED;
}
