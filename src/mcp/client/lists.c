#include "mcp/client/lists.h"

#include <stdio.h>
#include <string.h>

#include "mcp/footprint.h"
#include "mcp/jsonrpc.h"
#include "mcp/skill.h"

json_t *mcp_lists_init(struct mcp_list lists[CATALOG_KINDS], enum mcp_generation generation,
                       const json_t *capabilities)
{
	json_t *undeclared = json_object();

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		const struct catalog_kind_names *names = &catalog_kinds[kind];

		lists[kind] =
		    (struct mcp_list){.names = names, .generation = generation, .stale = true};
		lists[kind].declared = kind == CATALOG_SKILL
		                           ? skill_extension_is_declared(capabilities)
		                           : json_object_get(capabilities, names->group) != NULL;
		if (!lists[kind].declared)
			(void)json_object_set_new(undeclared, names->list, json_array());
	}
	return undeclared;
}

static void release_fetch(struct mcp_list *list)
{
	json_decref(list->items);
	json_decref(list->cursors);
	list->items = list->cursors = NULL;
}

void mcp_lists_close(struct mcp_list lists[CATALOG_KINDS])
{
	for (size_t i = 0; i < CATALOG_KINDS; i++)
		release_fetch(&lists[i]);
}

bool mcp_lists_on_notification(struct mcp_list lists[CATALOG_KINDS], const char *method,
                               int64_t now_ms)
{
	bool matched = false;

	for (struct mcp_list *list = lists; list < lists + CATALOG_KINDS; list++) {
		char expected[64];

		if (!list->declared)
			continue;
		(void)snprintf(expected, sizeof expected, "notifications/%s/list_changed",
		               list->names->group);
		if (strcmp(method, expected) != 0)
			continue;
		matched = list->stale = true;
		/* Nothing waits for a list that the server is slow to send. */
		if (list->failures == 0)
			list->change_expires_ms =
			    (list->items != NULL ? list->started_ms : now_ms) +
			    MCP_LIST_CHANGE_WAIT_MS;
	}
	return matched;
}

bool mcp_lists_expedite(struct mcp_list lists[CATALOG_KINDS], int64_t now_ms)
{
	bool changing = false;

	for (struct mcp_list *list = lists; list < lists + CATALOG_KINDS; list++) {
		if (now_ms >= list->change_expires_ms)
			continue;
		list->due_ms = now_ms;
		changing = true;
	}
	return changing;
}

bool mcp_list_is_due(const struct mcp_list *list, int64_t now_ms)
{
	return list->declared && list->stale && list->items == NULL && now_ms >= list->due_ms;
}

bool mcp_list_is_current(const struct mcp_list *list)
{
	return !list->declared || (!list->stale && list->items == NULL);
}

bool mcp_list_begin(struct mcp_list *list, int64_t now_ms)
{
	if (!mcp_list_is_due(list, now_ms))
		return false;
	list->stale = false;
	list->started_ms = now_ms;
	list->due_ms = now_ms + MCP_LIST_INTERVAL_MS;
	list->items = json_array();
	list->cursors = json_object();
	list->bytes = list->values = 0;
	list->shed = false;
	list->problem = NULL;
	return true;
}

/* Remove the spaces between the tokens of JSON text, and return about how many values it has. */
static size_t compact_and_count(struct buf *text)
{
	uint8_t *const base = text->base;
	const size_t len = text->len;
	bool in_string = false;
	size_t values = 0;
	size_t kept = 0;

	for (size_t i = 0; i < len; i++) {
		const uint8_t c = base[i];

		if (!in_string && c <= ' ')
			continue;
		base[kept++] = c;
		if (c == '\\')
			base[kept++] = base[++i];
		else if (c == '"')
			in_string = !in_string;
		else if (!in_string && (c == ',' || c == '[' || c == '{'))
			values++;
	}
	text->len = kept;
	return values;
}

/* Replace the contents of text with the compact form of value, and charge that to the list's
 * limits. Returns false if they are exceeded. */
static bool charge(struct mcp_list *list, const json_t *value, struct buf *text)
{
	buf_reset(text);
	payload_write(text, value);
	json_require_memory(text);
	list->values += compact_and_count(text);
	list->bytes += text->len;
	if (list->bytes <= MCP_LIST_BYTES_MAX && list->values <= MCP_LIST_VALUES_MAX &&
	    json_array_size(list->items) < CATALOG_ENTRIES_MAX &&
	    json_object_size(list->cursors) < MCP_LIST_PAGES_MAX)
		return true;
	list->problem =
	    "is truncated: it exceeds 16384 entries, 2000 pages, 10 MiB or 400000 values";
	return false;
}

json_t *mcp_list_add_page(struct mcp_list *list, const json_t *result)
{
	json_t *cursor = json_object_get(result, "nextCursor");
	const struct bytes_view key = payload_stored_bytes(cursor);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	json_t *item;
	size_t i;

	if (list->shed)
		return NULL;
	json_array_foreach (json_object_get(result, list->names->list), i, item) {
		if (!charge(list, item, &text))
			return NULL;
		(void)json_array_append_new(
		    list->items, payload_is_opaque(item) ? payload_new_unchecked(buf_view(&text))
		                                         : footprint_compact(item));
	}
	if (payload_type(cursor) != JSON_STRING || !charge(list, cursor, &text))
		return NULL;
	if (json_object_getn(list->cursors, (const char *)key.at, key.len) != NULL) {
		list->problem = "may be incomplete: the server repeated a cursor";
		return NULL;
	}
	(void)json_object_setn_new_nocheck(list->cursors, (const char *)key.at, key.len,
	                                   json_true());
	return cursor;
}

json_t *mcp_list_finish(struct mcp_list *list, bool failed, int64_t now_ms)
{
	json_t *value = json_pack("{s:O?}", list->names->list, failed ? NULL : list->items);

	release_fetch(list);
	list->failures = failed ? list->failures + 1 : 0;
	if (failed || !list->stale)
		list->change_expires_ms = 0;
	if (failed)
		list->problem =
		    list->shed ? "failed: the node is short of memory" : "failed or timed out";
	if (failed && !list->stale && list->failures <= MCP_LIST_RETRIES_MAX) {
		list->stale = true;
		list->due_ms = now_ms + MCP_LIST_RETRY_MS;
	}
	return value;
}

/* Return whether a decoded value, which may be NULL, is written exactly like an opaque one. */
static bool has_same_text(const json_t *decoded, const json_t *opaque, struct buf *scratch)
{
	const struct bytes_view text = payload_bytes(opaque);

	if (decoded == NULL || text.len == 0)
		return false;
	buf_reset(scratch);
	payload_write(scratch, decoded);
	return buf_status(scratch) == ST_OK && scratch->len == text.len &&
	       memcmp(scratch->base, text.at, text.len) == 0;
}

void mcp_list_expand(json_t *items, const json_t *known)
{
	enum { ITEM_LEVELS = PAYLOAD_DEPTH_MAX - MCP_LIST_PAGE_LEVELS };
	AUTO_BUF scratch = buf_with_limit(SIZE_MAX);
	json_t *item;
	size_t i;

	json_array_foreach (items, i, item) {
		json_t *candidate = json_array_get(known, i);

		if (has_same_text(candidate, item, &scratch))
			(void)json_array_set(items, i, candidate);
		else
			(void)json_array_set_new(items, i, payload_expand(item, ITEM_LEVELS));
	}
}

size_t mcp_list_kept_bytes(const struct mcp_list *list)
{
	if (list->items == NULL)
		return 0;
	return list->bytes + json_array_size(list->items) * (COST_STRING + sizeof(json_t *)) +
	       json_object_size(list->cursors) * COST_MEMBER;
}

size_t mcp_list_shed(struct mcp_list *list)
{
	const size_t bytes = mcp_list_kept_bytes(list);

	if (bytes == 0)
		return 0;
	(void)json_array_clear(list->items);
	(void)json_object_clear(list->cursors);
	list->bytes = 0;
	list->shed = true;
	return bytes;
}
