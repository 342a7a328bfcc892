#include "mcp/catalog.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/jsonrpc.h"

struct entry_list {
	struct catalog_entry **items; /* sorted by name; each holds a reference */
	size_t n;
	size_t cap;
};

struct catalog {
	struct entry_list entries[CATALOG_KINDS];
};

/* JSON keys for each kind: the array in a list result, and the identifier of an entry. */
static const struct {
	const char *list;
	const char *name;
} kinds[CATALOG_KINDS] = {
    [CATALOG_TOOL] = {"tools", "name"},
    [CATALOG_RESOURCE] = {"resources", "uri"},
    [CATALOG_TEMPLATE] = {"resourceTemplates", "uriTemplate"},
    [CATALOG_PROMPT] = {"prompts", "name"},
    [CATALOG_SKILL] = {"skills", "uri"},
};

enum status catalog_new(struct catalog **ret)
{
	struct catalog *c = calloc(1, sizeof *c);

	if (c == NULL)
		return ST_NOMEM;
	*ret = c;
	return ST_OK;
}

const struct catalog_entry *catalog_entry_ref(const struct catalog_entry *entry)
{
	entry->self->refcount++;
	return entry;
}

void catalog_entry_unref(const struct catalog_entry *entry)
{
	if (entry == NULL || --entry->self->refcount > 0)
		return;
	schema_free(entry->input_schema);
	buf_close(&entry->self->serialized);
	json_decref(entry->definition);
	json_decref(entry->completions);
	json_decref(entry->required_capabilities);
	json_decref(entry->target);
	free(entry->self);
}

void catalog_free(struct catalog *c)
{
	if (c == NULL)
		return;
	for (size_t kind = 0; kind < CATALOG_KINDS; kind++) {
		for (size_t i = 0; i < c->entries[kind].n; i++)
			catalog_entry_unref(c->entries[kind].items[i]);
		free(c->entries[kind].items);
	}
	free(c);
}

void catalog_remove(struct catalog *c, enum catalog_kind kind, const struct provider *provider)
{
	struct entry_list *list = &c->entries[kind];
	size_t kept = 0;

	for (size_t i = 0; i < list->n; i++) {
		if (list->items[i]->provider == provider)
			catalog_entry_unref(list->items[i]);
		else
			list->items[kept++] = list->items[i];
	}
	list->n = kept;
}

/* Return the index of name, or the index at which to insert it. */
static size_t find_index(const struct entry_list *list, const char *name, bool *ret_found)
{
	size_t low = 0;
	size_t high = list->n;

	*ret_found = false;
	while (low < high) {
		const size_t mid = low + (high - low) / 2;
		const int order = strcmp(name, list->items[mid]->name);

		if (order == 0) {
			*ret_found = true;
			return mid;
		}
		if (order < 0)
			high = mid;
		else
			low = mid + 1;
	}
	return low;
}

static enum status ensure_capacity(struct entry_list *list)
{
	const size_t cap = list->cap == 0 ? 16 : 2 * list->cap;
	struct catalog_entry **items;

	if (list->n < list->cap)
		return ST_OK;
	if (list->n == CATALOG_ENTRIES_MAX)
		return ST_LIMIT;
	items = realloc(list->items, cap * sizeof(struct catalog_entry *));
	if (items == NULL)
		return ST_NOMEM;
	list->items = items;
	list->cap = cap;
	return ST_OK;
}

static enum status report_invalid(char *reason, const char *message, const char *name)
{
	(void)snprintf(reason, SCHEMA_REASON_MAX, "%s%.200s", message, name);
	return ST_INVALID;
}

static bool arguments_have_names(const json_t *arguments)
{
	const json_t *item;
	size_t i;

	json_array_foreach (arguments, i, item) {
		if (!json_is_string(json_object_get(item, "name")))
			return false;
	}
	return true;
}

struct member_rule {
	const char *name;
	json_type type;
	const char *error;
};

static enum status check_member_types(const json_t *definition, const struct member_rule *members,
                                      char *reason)
{
	for (; members->name != NULL; members++) {
		const json_t *member = json_object_get(definition, members->name);
		const bool valid = member == NULL || json_typeof(member) == members->type ||
		                   (members->type == JSON_TRUE && json_is_false(member)) ||
		                   (members->type == JSON_REAL && json_is_number(member));

		if (!valid)
			return report_invalid(reason, members->error, "");
	}
	return ST_OK;
}

static bool is_valid_audience(const json_t *audience)
{
	const json_t *item;
	size_t i;

	json_array_foreach (audience, i, item) {
		const char *role = json_string_value(item);

		if (role == NULL || (strcmp(role, "user") != 0 && strcmp(role, "assistant") != 0))
			return false;
	}
	return true;
}

static enum status check_annotations(const json_t *annotations, char *reason)
{
	static const struct member_rule members[] = {
	    {"title", JSON_STRING, "annotations.title must be a string"},
	    {"readOnlyHint", JSON_TRUE, "annotations.readOnlyHint must be true or false"},
	    {"destructiveHint", JSON_TRUE, "annotations.destructiveHint must be true or false"},
	    {"idempotentHint", JSON_TRUE, "annotations.idempotentHint must be true or false"},
	    {"openWorldHint", JSON_TRUE, "annotations.openWorldHint must be true or false"},
	    {"audience", JSON_ARRAY, "annotations.audience must be a list"},
	    {"priority", JSON_REAL, "annotations.priority must be a number"},
	    {"lastModified", JSON_STRING, "annotations.lastModified must be a string"},
	    {NULL, JSON_NULL, NULL},
	};

	if (!is_valid_audience(json_object_get(annotations, "audience")))
		return report_invalid(reason,
		                      "annotations.audience must list user, assistant or both", "");
	return check_member_types(annotations, members, reason);
}

/* Validate the member types of a definition. The official MCP clients reject a whole list if one
 * entry is malformed. */
static enum status check_definition(const json_t *definition, char *reason)
{
	static const struct member_rule members[] = {
	    {"name", JSON_STRING, "name must be a string"},
	    {"title", JSON_STRING, "title must be a string"},
	    {"description", JSON_STRING, "description must be a string"},
	    {"mimeType", JSON_STRING, "mimeType must be a string"},
	    {"annotations", JSON_OBJECT, "annotations must be an object"},
	    {"outputSchema", JSON_OBJECT, "outputSchema must be an object"},
	    {"execution", JSON_OBJECT, "execution must be an object"},
	    {"_meta", JSON_OBJECT, "_meta must be an object"},
	    {"icons", JSON_ARRAY, "icons must be a list"},
	    {"arguments", JSON_ARRAY, "arguments must be a list"},
	    {NULL, JSON_NULL, NULL},
	};
	const enum status st = check_member_types(definition, members, reason);

	if (st != ST_OK)
		return st;
	if (!arguments_have_names(json_object_get(definition, "arguments")))
		return report_invalid(reason, "each argument must have a name of type string", "");
	return check_annotations(json_object_get(definition, "annotations"), reason);
}

/* Read a tool's task support and read-only hint, and compile its input schema. */
static enum status parse_tool(struct catalog_entry *entry, char *reason)
{
	json_t *input = json_object_get(entry->definition, "inputSchema");
	const char *type = json_string_value(json_object_get(input, "type"));
	const char *support = json_string_value(
	    json_object_get(json_object_get(entry->definition, "execution"), "taskSupport"));
	char schema_error[SCHEMA_REASON_MAX];
	enum status st;

	if (json_object_get(json_object_get(entry->definition, "execution"), "taskSupport") !=
	        NULL &&
	    (support == NULL ||
	     (strcmp(support, "forbidden") != 0 && strcmp(support, "optional") != 0 &&
	      strcmp(support, "required") != 0)))
		return report_invalid(
		    reason, "execution.taskSupport must be forbidden, optional or required", "");
	entry->read_only = json_is_true(
	    json_object_get(json_object_get(entry->definition, "annotations"), "readOnlyHint"));
	entry->task_required = support != NULL && strcmp(support, "required") == 0;
	entry->task_supported =
	    entry->task_required || (support != NULL && strcmp(support, "optional") == 0);
	if (type == NULL || strcmp(type, "object") != 0)
		return report_invalid(reason, "inputSchema must have the type object", "");
	if (entry->provider_validates)
		return ST_OK;
	st = schema_new(input, &entry->input_schema, schema_error);
	return st == ST_INVALID ? report_invalid(reason, "inputSchema: ", schema_error) : st;
}

static struct catalog_entry *entry_new(const struct catalog_entry_spec *spec)
{
	struct catalog_entry *entry = malloc(sizeof *entry);

	if (entry == NULL)
		return NULL;
	*entry = (struct catalog_entry){
	    .kind = spec->kind,
	    .name = json_string_value(json_object_get(spec->definition, kinds[spec->kind].name)),
	    .definition = json_incref(spec->definition),
	    .completions = json_incref(spec->completions),
	    .required_capabilities = json_incref(spec->required_capabilities),
	    .task_deferred = spec->task_deferred,
	    .provider_validates = spec->provider_validates,
	    .hidden = spec->hidden,
	    .read_only = true,
	    .provider = spec->provider,
	    .provider_data = spec->provider_data,
	    .target = json_incref(spec->target),
	    .self = entry,
	    .refcount = 1};
	buf_init(&entry->serialized, SIZE_MAX);
	rpc_put_value(&entry->serialized, entry->definition);
	return entry;
}

/* Validate the entry and insert it in name order. Takes ownership of it on success. */
static enum status insert_entry(struct entry_list *list, struct catalog_entry *entry, char *reason)
{
	bool found;
	const size_t at = find_index(list, entry->name, &found);
	enum status st;

	if (found) {
		(void)report_invalid(reason, "duplicate name: ", entry->name);
		return ST_EXISTS;
	}
	st = check_definition(entry->definition, reason);
	if (st == ST_OK)
		st = ensure_capacity(list);
	if (st == ST_OK && entry->kind == CATALOG_TOOL)
		st = parse_tool(entry, reason);
	if (st != ST_OK)
		return st;
	memmove(list->items + at + 1, list->items + at,
	        (list->n - at) * sizeof(struct catalog_entry *));
	list->items[at] = entry;
	list->n++;
	return ST_OK;
}

enum status catalog_add(struct catalog *c, const struct catalog_entry_spec *spec,
                        char reason[SCHEMA_REASON_MAX])
{
	const json_t *name = json_object_get(spec->definition, kinds[spec->kind].name);
	struct catalog_entry *entry;
	enum status st;

	if (json_string_length(name) == 0 || json_string_length(name) > CATALOG_NAME_MAX)
		return report_invalid(reason,
		                      "missing or invalid string field: ", kinds[spec->kind].name);
	entry = entry_new(spec);
	if (entry == NULL)
		return ST_NOMEM;
	st = buf_status(&entry->serialized);
	if (st == ST_OK)
		st = insert_entry(&c->entries[spec->kind], entry, reason);
	if (st != ST_OK)
		catalog_entry_unref(entry);
	return st;
}

const struct catalog_entry *catalog_find(const struct catalog *c, enum catalog_kind kind,
                                         const char *name)
{
	const struct entry_list *list = &c->entries[kind];
	bool found;
	const size_t at = find_index(list, name, &found);

	return found ? list->items[at] : NULL;
}

/* Length of the literal text before the next {variable}. An unclosed brace is literal text. */
static size_t literal_length(const char *pattern)
{
	const char *brace = strchr(pattern, '{');

	return brace != NULL && strchr(brace, '}') != NULL ? (size_t)(brace - pattern)
	                                                   : strlen(pattern);
}

/* Match [uri, end) against a pattern that is empty or starts with a variable.
 *
 * No backtracking is needed. A literal that contains a slash can match in only one place. For any
 * other literal the leftmost match is best, because the next variable absorbs the difference. */
static bool match_variables(const char *pattern, const char *uri, const char *end)
{
	while (*pattern != '\0') {
		const char *literal = pattern + strcspn(pattern, "}") + 1;
		const size_t len = literal_length(literal);
		const char *from;
		const char *found;

		if ((size_t)(end - uri) <= len)
			return false;
		pattern = literal + len;
		from = *pattern == '\0' ? end - len : uri + 1;
		found = memmem(from, (size_t)(end - from), literal, len);
		if (found == NULL || memchr(uri, '/', (size_t)(found - uri)) != NULL)
			return false;
		uri = found + len;
	}
	return uri == end;
}

const struct catalog_entry *catalog_match_within(const struct catalog *c, const char *uri,
                                                 size_t *budget)
{
	const struct entry_list *list = &c->entries[CATALOG_TEMPLATE];
	const size_t len = strnlen(uri, CATALOG_URI_MAX + 1);

	if (len > CATALOG_URI_MAX)
		return NULL;
	for (size_t i = 0; i < list->n && *budget != 0; i++) {
		const char *pattern = list->items[i]->name;
		const size_t prefix = literal_length(pattern);
		const bool candidate = strncmp(pattern, uri, prefix) == 0;
		const size_t cost = candidate ? strlen(pattern) + len : prefix;

		*budget -= cost < *budget ? cost : *budget;
		if (candidate && match_variables(pattern + prefix, uri + prefix, uri + len))
			return list->items[i];
	}
	return NULL;
}

const struct catalog_entry *catalog_match(const struct catalog *c, const char *uri)
{
	size_t budget = CATALOG_MATCH_BUDGET;

	return catalog_match_within(c, uri, &budget);
}

size_t catalog_count(const struct catalog *c, enum catalog_kind kind)
{
	return c->entries[kind].n;
}

const char *catalog_kind_name(enum catalog_kind kind)
{
	return kinds[kind].list;
}

const char *catalog_name_key(enum catalog_kind kind)
{
	return kinds[kind].name;
}

json_t *catalog_names(const struct catalog *c, bool include_hidden)
{
	json_t *all = json_object();

	for (size_t kind = 0; kind < CATALOG_KINDS; kind++) {
		json_t *names = json_object();
		size_t expected = 0;

		for (size_t i = 0; i < c->entries[kind].n; i++) {
			const struct catalog_entry *entry = c->entries[kind].items[i];

			if (entry->hidden && !include_hidden)
				continue;
			expected++;
			(void)json_object_set_new(names, entry->name, json_true());
		}
		if (json_object_size(names) < expected ||
		    json_object_set_new(all, kinds[kind].list, names) != 0) {
			json_decref(all);
			return NULL;
		}
	}
	return all;
}

/* Cursors are opaque to clients. Each is this prefix plus the last name of the previous page, so it
 * stays valid when entries are added or removed. */
static const char cursor_prefix[] = "after:";

enum status catalog_list(const struct catalog *c, enum catalog_kind kind, const char *cursor,
                         struct buf *ret)
{
	const struct entry_list *list = &c->entries[kind];
	const char *comma = "";
	size_t at = 0;
	size_t end;
	bool found;

	if (cursor != NULL) {
		if (strncmp(cursor, cursor_prefix, sizeof cursor_prefix - 1) != 0)
			return ST_INVALID;
		at = find_index(list, cursor + sizeof cursor_prefix - 1, &found);
		at += found;
	}
	end = list->n - at > CATALOG_PAGE_SIZE ? at + CATALOG_PAGE_SIZE : list->n;
	buf_printf(ret, "{\"%s\":[", kinds[kind].list);
	for (size_t i = at; i < end; i++) {
		if (list->items[i]->hidden)
			continue;
		buf_printf(ret, "%s", comma);
		buf_bytes(ret, list->items[i]->serialized.base, list->items[i]->serialized.len);
		comma = ",";
	}
	buf_u8(ret, ']');
	if (end < list->n) {
		json_t *next = json_sprintf("%s%s", cursor_prefix, list->items[end - 1]->name);

		buf_printf(ret, ",\"nextCursor\":");
		if (next == NULL)
			ret->st = ST_NOMEM;
		else
			rpc_put_value(ret, next);
		json_decref(next);
	}
	buf_u8(ret, '}');
	return buf_status(ret);
}
