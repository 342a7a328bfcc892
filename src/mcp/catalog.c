#include "mcp/catalog.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/jsonrpc.h"

struct offers {
	struct offer **items; /* sorted by name; each holds a reference */
	size_t n;
	size_t cap;
};

struct catalog {
	struct offers offers[OFFER_KINDS];
};

/* JSON keys for each kind: the array in a list result, and the identifier of an entry. */
static const struct {
	const char *list;
	const char *name;
} kinds[OFFER_KINDS] = {
    [OFFER_TOOL] = {"tools", "name"},
    [OFFER_RESOURCE] = {"resources", "uri"},
    [OFFER_TEMPLATE] = {"resourceTemplates", "uriTemplate"},
    [OFFER_PROMPT] = {"prompts", "name"},
    [OFFER_SKILL] = {"skills", "uri"},
};

enum status catalog_new(struct catalog **ret)
{
	struct catalog *c = calloc(1, sizeof *c);

	if (c == NULL)
		return ST_NOMEM;
	*ret = c;
	return ST_OK;
}

const struct offer *offer_hold(const struct offer *o)
{
	o->self->uses++;
	return o;
}

void offer_release(const struct offer *o)
{
	if (o == NULL || --o->self->uses > 0)
		return;
	schema_free(o->input);
	buf_close(&o->self->listed);
	json_decref(o->text);
	json_decref(o->completes);
	json_decref(o->needs);
	json_decref(o->target);
	free(o->self);
}

void catalog_free(struct catalog *c)
{
	if (c == NULL)
		return;
	for (size_t kind = 0; kind < OFFER_KINDS; kind++) {
		for (size_t i = 0; i < c->offers[kind].n; i++)
			offer_release(c->offers[kind].items[i]);
		free(c->offers[kind].items);
	}
	free(c);
}

void catalog_remove(struct catalog *c, enum offer_kind kind, const struct provider *provider)
{
	struct offers *s = &c->offers[kind];
	size_t left = 0;

	for (size_t i = 0; i < s->n; i++) {
		if (s->items[i]->provider == provider)
			offer_release(s->items[i]);
		else
			s->items[left++] = s->items[i];
	}
	s->n = left;
}

/* Return the index of name, or the index at which to insert it. */
static size_t place_of(const struct offers *s, const char *name, bool *ret_found)
{
	size_t low = 0;
	size_t high = s->n;

	*ret_found = false;
	while (low < high) {
		const size_t mid = low + (high - low) / 2;
		const int order = strcmp(name, s->items[mid]->name);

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

static enum status make_room(struct offers *s)
{
	const size_t cap = s->cap == 0 ? 16 : 2 * s->cap;
	struct offer **items;

	if (s->n < s->cap)
		return ST_OK;
	if (s->n == OFFERS_MAX)
		return ST_LIMIT;
	items = realloc(s->items, cap * sizeof(struct offer *));
	if (items == NULL)
		return ST_NOMEM;
	s->items = items;
	s->cap = cap;
	return ST_OK;
}

static enum status complain(char *why, const char *what, const char *name)
{
	(void)snprintf(why, SCHEMA_WHY_MAX, "%s%.200s", what, name);
	return ST_INVALID;
}

static bool are_named(const json_t *arguments)
{
	const json_t *one;
	size_t i;

	json_array_foreach (arguments, i, one) {
		if (!json_is_string(json_object_get(one, "name")))
			return false;
	}
	return true;
}

struct member {
	const char *name;
	json_type type;
	const char *must;
};

static enum status check_all(const json_t *text, const struct member *members, char *why)
{
	for (; members->name != NULL; members++) {
		const json_t *member = json_object_get(text, members->name);
		const bool fits = member == NULL || json_typeof(member) == members->type ||
		                  (members->type == JSON_TRUE && json_is_false(member)) ||
		                  (members->type == JSON_REAL && json_is_number(member));

		if (!fits)
			return complain(why, members->must, "");
	}
	return ST_OK;
}

static bool are_roles(const json_t *audience)
{
	const json_t *one;
	size_t i;

	json_array_foreach (audience, i, one) {
		const char *role = json_string_value(one);

		if (role == NULL || (strcmp(role, "user") != 0 && strcmp(role, "assistant") != 0))
			return false;
	}
	return true;
}

static enum status check_annotations(const json_t *annotations, char *why)
{
	static const struct member members[] = {
	    {"title", JSON_STRING, "annotations.title must be a text"},
	    {"readOnlyHint", JSON_TRUE, "annotations.readOnlyHint must be true or false"},
	    {"destructiveHint", JSON_TRUE, "annotations.destructiveHint must be true or false"},
	    {"idempotentHint", JSON_TRUE, "annotations.idempotentHint must be true or false"},
	    {"openWorldHint", JSON_TRUE, "annotations.openWorldHint must be true or false"},
	    {"audience", JSON_ARRAY, "annotations.audience must be a list"},
	    {"priority", JSON_REAL, "annotations.priority must be a number"},
	    {"lastModified", JSON_STRING, "annotations.lastModified must be a text"},
	    {NULL, JSON_NULL, NULL},
	};

	if (!are_roles(json_object_get(annotations, "audience")))
		return complain(why, "annotations.audience must list user, assistant or both", "");
	return check_all(annotations, members, why);
}

/* Validate the member types of a definition. The official MCP clients reject a whole list if one
 * entry is malformed. */
static enum status check_members(const json_t *text, char *why)
{
	static const struct member members[] = {
	    {"name", JSON_STRING, "name must be a text"},
	    {"title", JSON_STRING, "title must be a text"},
	    {"description", JSON_STRING, "description must be a text"},
	    {"mimeType", JSON_STRING, "mimeType must be a text"},
	    {"annotations", JSON_OBJECT, "annotations must be an object"},
	    {"outputSchema", JSON_OBJECT, "outputSchema must be an object"},
	    {"execution", JSON_OBJECT, "execution must be an object"},
	    {"_meta", JSON_OBJECT, "_meta must be an object"},
	    {"icons", JSON_ARRAY, "icons must be a list"},
	    {"arguments", JSON_ARRAY, "arguments must be a list"},
	    {NULL, JSON_NULL, NULL},
	};
	const enum status st = check_all(text, members, why);

	if (st != ST_OK)
		return st;
	if (!are_named(json_object_get(text, "arguments")))
		return complain(why, "each of the arguments needs a text as name", "");
	return check_annotations(json_object_get(text, "annotations"), why);
}

/* Read a tool's task support and read-only hint, and compile its input schema. */
static enum status read_tool(struct offer *o, char *why)
{
	json_t *input = json_object_get(o->text, "inputSchema");
	const char *type = json_string_value(json_object_get(input, "type"));
	const char *support = json_string_value(
	    json_object_get(json_object_get(o->text, "execution"), "taskSupport"));
	char reason[SCHEMA_WHY_MAX];
	enum status st;

	if (json_object_get(json_object_get(o->text, "execution"), "taskSupport") != NULL &&
	    (support == NULL ||
	     (strcmp(support, "forbidden") != 0 && strcmp(support, "optional") != 0 &&
	      strcmp(support, "required") != 0)))
		return complain(
		    why, "execution.taskSupport must be forbidden, optional or required", "");
	o->read_only =
	    json_is_true(json_object_get(json_object_get(o->text, "annotations"), "readOnlyHint"));
	o->must_be_task = support != NULL && strcmp(support, "required") == 0;
	o->may_be_task = o->must_be_task || (support != NULL && strcmp(support, "optional") == 0);
	if (type == NULL || strcmp(type, "object") != 0)
		return complain(why, "inputSchema must have the type object", "");
	if (o->minds_arguments)
		return ST_OK;
	st = schema_new(input, &o->input, reason);
	return st == ST_INVALID ? complain(why, "inputSchema: ", reason) : st;
}

static struct offer *offer_new(const struct offer_of *of)
{
	struct offer *o = malloc(sizeof *o);

	if (o == NULL)
		return NULL;
	*o = (struct offer){.kind = of->kind,
	                    .name =
	                        json_string_value(json_object_get(of->text, kinds[of->kind].name)),
	                    .text = json_incref(of->text),
	                    .completes = json_incref(of->completes),
	                    .needs = json_incref(of->needs),
	                    .later = of->later,
	                    .minds_arguments = of->minds_arguments,
	                    .hidden = of->hidden,
	                    .read_only = true,
	                    .provider = of->provider,
	                    .work = of->work,
	                    .target = json_incref(of->target),
	                    .self = o,
	                    .uses = 1};
	buf_init(&o->listed, SIZE_MAX);
	rpc_put_value(&o->listed, o->text);
	return o;
}

/* Validate the entry and insert it in name order. Takes ownership of it on success. */
static enum status put(struct offers *s, struct offer *o, char *why)
{
	bool found;
	const size_t at = place_of(s, o->name, &found);
	enum status st;

	if (found) {
		(void)complain(why, "there is another one with the name ", o->name);
		return ST_EXISTS;
	}
	st = check_members(o->text, why);
	if (st == ST_OK)
		st = make_room(s);
	if (st == ST_OK && o->kind == OFFER_TOOL)
		st = read_tool(o, why);
	if (st != ST_OK)
		return st;
	memmove(s->items + at + 1, s->items + at, (s->n - at) * sizeof(struct offer *));
	s->items[at] = o;
	s->n++;
	return ST_OK;
}

enum status catalog_add(struct catalog *c, const struct offer_of *of, char why[SCHEMA_WHY_MAX])
{
	const json_t *name = json_object_get(of->text, kinds[of->kind].name);
	struct offer *o;
	enum status st;

	if (json_string_length(name) == 0 || json_string_length(name) > OFFER_NAME_MAX)
		return complain(why, "it needs a text as ", kinds[of->kind].name);
	o = offer_new(of);
	if (o == NULL)
		return ST_NOMEM;
	st = buf_status(&o->listed);
	if (st == ST_OK)
		st = put(&c->offers[of->kind], o, why);
	if (st != ST_OK)
		offer_release(o);
	return st;
}

const struct offer *catalog_find(const struct catalog *c, enum offer_kind kind, const char *name)
{
	const struct offers *s = &c->offers[kind];
	bool found;
	const size_t at = place_of(s, name, &found);

	return found ? s->items[at] : NULL;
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

const struct offer *catalog_match_within(const struct catalog *c, const char *uri, size_t *budget)
{
	const struct offers *s = &c->offers[OFFER_TEMPLATE];
	const size_t len = strnlen(uri, CATALOG_URI_MAX + 1);

	if (len > CATALOG_URI_MAX)
		return NULL;
	for (size_t i = 0; i < s->n && *budget != 0; i++) {
		const char *pattern = s->items[i]->name;
		const size_t prefix = literal_length(pattern);
		const bool candidate = strncmp(pattern, uri, prefix) == 0;
		const size_t cost = candidate ? strlen(pattern) + len : prefix;

		*budget -= cost < *budget ? cost : *budget;
		if (candidate && match_variables(pattern + prefix, uri + prefix, uri + len))
			return s->items[i];
	}
	return NULL;
}

const struct offer *catalog_match(const struct catalog *c, const char *uri)
{
	size_t budget = CATALOG_MATCH_BUDGET;

	return catalog_match_within(c, uri, &budget);
}

bool catalog_lists(const char *method, enum offer_kind *ret)
{
	static const char *const methods[OFFER_KINDS] = {
	    [OFFER_TOOL] = "tools/list",
	    [OFFER_RESOURCE] = "resources/list",
	    [OFFER_TEMPLATE] = "resources/templates/list",
	    [OFFER_PROMPT] = "prompts/list",
	    [OFFER_SKILL] = "skills/list",
	};

	for (unsigned i = 0; i < OFFER_KINDS; i++) {
		if (strcmp(methods[i], method) == 0) {
			*ret = (enum offer_kind)i;
			return true;
		}
	}
	return false;
}

size_t catalog_count(const struct catalog *c, enum offer_kind kind)
{
	return c->offers[kind].n;
}

const char *catalog_kind_name(enum offer_kind kind)
{
	return kinds[kind].list;
}

const char *catalog_name_key(enum offer_kind kind)
{
	return kinds[kind].name;
}

json_t *catalog_names(const struct catalog *c, bool hidden)
{
	json_t *all = json_object();

	for (size_t kind = 0; kind < OFFER_KINDS; kind++) {
		json_t *names = json_object();
		size_t wanted = 0;

		for (size_t i = 0; i < c->offers[kind].n; i++) {
			const struct offer *o = c->offers[kind].items[i];

			if (o->hidden && !hidden)
				continue;
			wanted++;
			(void)json_object_set_new(names, o->name, json_true());
		}
		if (json_object_size(names) < wanted ||
		    json_object_set_new(all, kinds[kind].list, names) != 0) {
			json_decref(all);
			return NULL;
		}
	}
	return all;
}

/* Cursors are opaque to clients. Each is this prefix plus the last name of the previous page, so it
 * stays valid when entries are added or removed. */
static const char cursor_mark[] = "after:";

enum status catalog_list(const struct catalog *c, enum offer_kind kind, const char *cursor,
                         struct buf *ret)
{
	const struct offers *s = &c->offers[kind];
	const char *comma = "";
	size_t at = 0;
	size_t end;
	bool found;

	if (cursor != NULL) {
		if (strncmp(cursor, cursor_mark, sizeof cursor_mark - 1) != 0)
			return ST_INVALID;
		at = place_of(s, cursor + sizeof cursor_mark - 1, &found);
		at += found;
	}
	end = s->n - at > OFFERS_PAGE ? at + OFFERS_PAGE : s->n;
	buf_printf(ret, "{\"%s\":[", kinds[kind].list);
	for (size_t i = at; i < end; i++) {
		if (s->items[i]->hidden)
			continue;
		buf_printf(ret, "%s", comma);
		buf_bytes(ret, s->items[i]->listed.base, s->items[i]->listed.len);
		comma = ",";
	}
	buf_u8(ret, ']');
	if (end < s->n) {
		json_t *next = json_sprintf("%s%s", cursor_mark, s->items[end - 1]->name);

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
