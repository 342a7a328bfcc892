#include "mcp/catalog.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "mcp/apps.h"
#include "mcp/capabilities.h"
#include "mcp/definition.h"
#include "mcp/jsonrpc.h"
#include "mcp/list_hash.h"

struct entry_list {
	struct catalog_entry **items; /* sorted by name; each holds a reference */
	size_t n;
	size_t cap;
	uint64_t hash; /* the sum of hash_entry() */
};

struct catalog {
	struct entry_list entries[CATALOG_KINDS];
};

const struct catalog_kind_names catalog_kinds[CATALOG_METHOD + 1] = {
    [CATALOG_TOOL] = {"tools", "name", "tools/list", "tools", "toolsHome"},
    [CATALOG_RESOURCE] = {"resources", "uri", "resources/list", "resources", NULL},
    [CATALOG_TEMPLATE] = {"resourceTemplates", "uriTemplate", "resources/templates/list",
                          "resources", NULL},
    [CATALOG_PROMPT] = {"prompts", "name", "prompts/list", "prompts", "promptsHome"},
    /* Skills have no notification of their own, but their files are resources. */
    [CATALOG_SKILL] = {"skills", "uri", "skills/list", "resources", NULL},
    [CATALOG_METHOD] = {.list = "methods", .name = "name"},
};

/* Without a default, a new kind does not compile until someone has decided who may use it. */
enum catalog_category catalog_category_of(enum catalog_kind kind)
{
	switch (kind) {
	case CATALOG_TOOL:
		return CATEGORY_TOOLS;
	case CATALOG_PROMPT:
		return CATEGORY_PROMPTS;
	case CATALOG_RESOURCE:
	case CATALOG_TEMPLATE:
	case CATALOG_SKILL:  /* its files are resources */
	case CATALOG_METHOD: /* it could reach anything, so each check adds a rule of its own */
		return CATEGORY_RESOURCES;
	}
	abort();
}

struct catalog *catalog_new(void)
{
	return xcalloc(1, sizeof(struct catalog));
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
	buf_close(&entry->self->text.json);
	buf_close(&entry->self->session_text.json);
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

static uint64_t hash_entry(const struct catalog_entry *entry)
{
	return list_hash_bytes(entry->kind, buf_view(&entry->text.json));
}

uint64_t catalog_hash(const struct catalog *c)
{
	uint64_t sum = 0;

	for (size_t kind = 0; kind < CATALOG_KINDS; kind++)
		sum += c->entries[kind].hash;
	return sum;
}

struct catalog *catalog_copy(const struct catalog *c)
{
	struct catalog *copy = xcalloc(1, sizeof *copy);

	for (size_t kind = 0; kind < CATALOG_KINDS; kind++) {
		const struct entry_list *from = &c->entries[kind];
		struct entry_list *to = &copy->entries[kind];

		if (from->n == 0)
			continue;
		to->items = calloc(from->n, sizeof(struct catalog_entry *));
		if (to->items == NULL) {
			catalog_free(copy);
			return NULL;
		}
		to->n = to->cap = from->n;
		to->hash = from->hash;
		for (size_t i = 0; i < from->n; i++)
			to->items[i] = catalog_entry_ref(from->items[i])->self;
	}
	return copy;
}

void catalog_remove(struct catalog *c, enum catalog_kind kind, const struct provider *provider)
{
	struct entry_list *list = &c->entries[kind];
	size_t kept = 0;

	for (size_t i = 0; i < list->n; i++) {
		if (list->items[i]->provider == provider) {
			list->hash -= hash_entry(list->items[i]);
			catalog_entry_unref(list->items[i]);
		} else {
			list->items[kept++] = list->items[i];
		}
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

	if (list->n == CATALOG_ENTRIES_MAX)
		return ST_LIMIT;
	if (list->n < list->cap)
		return ST_OK;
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

bool catalog_has_read_only_hint(const json_t *definition)
{
	return json_get_bool(json_object_get(definition, "annotations"), "readOnlyHint");
}

static bool is_valid_task_support(const char *support)
{
	if (support == NULL)
		return false;
	return strcmp(support, "forbidden") == 0 || strcmp(support, "optional") == 0 ||
	       strcmp(support, "required") == 0;
}

/* Read a tool's task support and read-only hint, and compile its input schema. */
static enum status parse_tool(struct catalog_entry *entry, char *reason)
{
	json_t *input = json_object_get(entry->definition, "inputSchema");
	const char *type = json_opt_str(input, "type");
	const json_t *execution = json_object_get(entry->definition, "execution");
	const char *support = json_opt_str(execution, "taskSupport");
	char schema_error[SCHEMA_REASON_MAX];
	enum status st;

	if (json_object_get(execution, "taskSupport") != NULL && !is_valid_task_support(support))
		return report_invalid(
		    reason, "execution.taskSupport must be forbidden, optional or required", "");
	entry->read_only = catalog_has_read_only_hint(entry->definition);
	entry->has_app = apps_tool_has_app(entry->definition);
	entry->is_app_only = capabilities_tool_is_app_only(entry->definition);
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
	struct catalog_entry *entry = xmalloc(sizeof *entry);

	*entry = (struct catalog_entry){
	    .kind = spec->kind,
	    .name = json_opt_str(spec->definition, catalog_kinds[spec->kind].name),
	    .definition = json_incref(spec->definition),
	    .completions = json_incref(spec->completions),
	    .required_capabilities = json_incref(spec->required_capabilities),
	    .task_deferred = spec->task_deferred,
	    .provider_validates = spec->provider_validates,
	    .read_only = true,
	    .provider = spec->provider,
	    .provider_data = spec->provider_data,
	    .target = json_incref(spec->target),
	    .self = entry,
	    .refcount = 1};
	buf_init(&entry->text.json, SIZE_MAX);
	buf_init(&entry->session_text.json, SIZE_MAX);
	return entry;
}

const struct catalog_entry *catalog_entry_new_unlisted(enum catalog_kind kind, const char *name,
                                                       bool read_only, struct provider *provider)
{
	json_auto_t *definition = json_pack("{s:s}", catalog_kinds[kind].name, name);
	const struct catalog_entry_spec spec = {
	    .kind = kind,
	    .definition = definition,
	    .provider_validates = true,
	    .provider = provider,
	    .target = json_object_get(definition, catalog_kinds[kind].name)};
	struct catalog_entry *entry = definition == NULL ? NULL : entry_new(&spec);

	if (entry != NULL)
		entry->read_only = read_only;
	return entry;
}

const struct catalog_entry *catalog_tool_reclassify(const struct catalog_entry *tool,
                                                    bool read_only)
{
	const struct catalog_entry_spec spec = {.definition = tool->definition,
	                                        .provider_validates = true,
	                                        .provider = tool->provider,
	                                        .target = tool->target};
	struct catalog_entry *copy = entry_new(&spec);
	char ignored[SCHEMA_REASON_MAX];

	(void)parse_tool(copy, ignored);
	buf_bytes(&copy->text.json, tool->text.json.base, tool->text.json.len);
	copy->read_only = read_only;
	return copy;
}

/* The offset of the name is found by serializing the members up to it, with an empty name. */
static enum status serialize(json_t *definition, const char *name_key, struct catalog_text *ret)
{
	json_auto_t *head = json_object();
	const char *key;
	json_t *value;

	json_object_foreach (definition, key, value) {
		if (strcmp(key, name_key) == 0)
			break;
		(void)json_object_set_nocheck(head, key, value);
	}
	(void)json_object_set_new(head, name_key, json_string(""));
	rpc_put_value(&ret->json, head);
	if (buf_status(&ret->json) != ST_OK)
		return ST_NOMEM;
	ret->name_offset = ret->json.len - strlen("\"}");
	buf_reset(&ret->json);
	rpc_put_value(&ret->json, definition);
	return buf_status(&ret->json);
}

static enum status serialize_entry(struct catalog_entry *entry)
{
	const char *name_key = catalog_kinds[entry->kind].name;
	json_auto_t *adapted = entry->kind == CATALOG_TOOL
	                           ? definition_for_session_clients(entry->definition)
	                           : json_incref(entry->definition);
	enum status st = serialize(entry->definition, name_key, &entry->text);

	if (st == ST_OK && adapted != entry->definition)
		st = serialize(adapted, name_key, &entry->session_text);
	return st;
}

/* Validate the entry and insert it in name order. Takes ownership of it on success. */
static enum status insert_entry(struct entry_list *list, struct catalog_entry *entry, char *reason)
{
	bool found;
	const size_t at = find_index(list, entry->name, &found);
	const char *error = definition_check(entry->definition);
	enum status st;

	if (found) {
		(void)report_invalid(reason, "duplicate name: ", entry->name);
		return ST_EXISTS;
	}
	st = error != NULL ? report_invalid(reason, error, "") : ensure_capacity(list);
	if (st == ST_OK && entry->kind == CATALOG_TOOL)
		st = parse_tool(entry, reason);
	if (st == ST_OK)
		st = serialize_entry(entry);
	if (st != ST_OK)
		return st;
	memmove(list->items + at + 1, list->items + at,
	        (list->n - at) * sizeof(struct catalog_entry *));
	list->items[at] = entry;
	list->hash += hash_entry(entry);
	list->n++;
	return ST_OK;
}

enum status catalog_add(struct catalog *c, const struct catalog_entry_spec *spec,
                        char reason[SCHEMA_REASON_MAX])
{
	const char *name = definition_name(spec->definition, catalog_kinds[spec->kind].name);
	struct catalog_entry *entry;
	enum status st;

	if (name == NULL || strlen(name) > CATALOG_NAME_MAX)
		return report_invalid(
		    reason, "missing or invalid string field: ", catalog_kinds[spec->kind].name);
	entry = entry_new(spec);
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

const struct catalog_entry *catalog_at(const struct catalog *c, enum catalog_kind kind,
                                       size_t index)
{
	return index < c->entries[kind].n ? c->entries[kind].items[index] : NULL;
}

size_t catalog_count(const struct catalog *c, enum catalog_kind kind)
{
	return c->entries[kind].n;
}

const char *catalog_kind_name(enum catalog_kind kind)
{
	return catalog_kinds[kind].list;
}

enum catalog_kind catalog_notified_kind(enum catalog_kind kind)
{
	return kind == CATALOG_TEMPLATE || kind == CATALOG_SKILL ? CATALOG_RESOURCE : kind;
}

const char *catalog_name_key(enum catalog_kind kind)
{
	return catalog_kinds[kind].name;
}

json_t *catalog_names(const struct catalog *c)
{
	json_t *all = json_object();

	for (size_t kind = 0; kind < CATALOG_KINDS; kind++) {
		json_t *names = json_object();

		for (size_t i = 0; i < c->entries[kind].n; i++)
			(void)json_object_set_new(names, c->entries[kind].items[i]->name,
			                          json_true());
		(void)json_object_set_new(all, catalog_kinds[kind].list, names);
	}
	return all;
}
