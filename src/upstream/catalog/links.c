#include "upstream/catalog/links.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/json_text.h"
#include "mcp/apps.h"
#include "mcp/capabilities.h"
#include "mcp/catalog.h"
#include "mcp/catalog_view.h"
#include "mcp/skill.h"
#include "upstream/catalog/catalog.h"
#include "upstream/core/state.h"

struct link_rewriter {
	struct catalog_view view;
	struct catalog_source *source; /* the upstream that sent the result */
	const char *requested;         /* the URI that was read, as the client sent it, or NULL */
	bool changed;
};

const char *upstream_unqualified_uri(const struct upstream *up, const struct call *call,
                                     const char *uri)
{
	const struct catalog_source source = {.uri_prefix = upstream_uri_prefix(up)};

	if (call->context.endpoint != NULL || uri == NULL)
		return uri;
	return uri + catalog_source_qualifier_length(&source, uri);
}

/* Clients open these themselves (MCP specification, "Common URI Schemes"). */
static bool is_external(const struct link_rewriter *rewriter, const char *uri)
{
	return strncasecmp(uri, "https:", 6) == 0 || strncasecmp(uri, "http:", 5) == 0 ||
	       strncasecmp(uri, "data:", 5) == 0 ||
	       (!rewriter->source->serves_unlisted && strncasecmp(uri, "file:", 5) == 0);
}

/* Return what the client must put before uri, which may be nothing. */
static const char *qualifier_of(struct link_rewriter *rewriter, const char *uri)
{
	const struct catalog_source *source = rewriter->source;
	const char *requested = rewriter->requested;

	if (requested != NULL && strcmp(requested, uri) == 0)
		return "";
	if (requested != NULL &&
	    strcmp(requested + catalog_source_qualifier_length(source, requested), uri) == 0)
		return source->uri_prefix;
	if (is_external(rewriter, uri) &&
	    catalog_view_find(&rewriter->view, CATALOG_RESOURCE, uri).entry == NULL)
		return "";
	return catalog_view_needs_qualifier(&rewriter->view, source, uri) ? source->uri_prefix : "";
}

static void rewrite_uri(struct link_rewriter *rewriter, json_t *object)
{
	const json_t *value = json_object_get(object, "uri");
	const char *uri = json_string_value(value);
	const char *qualifier;

	if (uri == NULL || strlen(uri) != json_string_length(value) ||
	    strlen(uri) > CATALOG_URI_MAX)
		return;
	qualifier = qualifier_of(rewriter, uri);
	if (qualifier[0] == '\0')
		return;
	(void)json_object_set_new(object, "uri", json_sprintf("%s%s", qualifier, uri));
	rewriter->changed = true;
}

/* An opaque string is not valid text, but a host can still take it for the URI of a page. */
static bool names_page(const json_t *object)
{
	json_auto_t *uri = payload_member(object, "uri");

	if (payload_type(uri) != JSON_STRING)
		return false;
	return payload_is_opaque(uri) || apps_is_page(json_string_value(uri));
}

/* Any of the objects may be opaque, for example because it repeats a key. */
static bool has_page(json_t *item, bool is_message)
{
	json_auto_t *block = is_message ? payload_member(item, "content") : json_incref(item);
	json_auto_t *resource = payload_member(block, "resource");

	return names_page(block) || names_page(resource);
}

/* Return a new reference to result, with the links and embedded resources in its array `key`
 * rewritten. Some hosts display an embedded page, so those are removed like the links to one.
 * Returns NULL if the array is too complex to be searched for them. */
static json_t *rewrite_items(struct link_rewriter *rewriter, json_t *result, const char *key)
{
	const bool messages = strcmp(key, "messages") == 0;
	/* The entry node has decided whether its endpoint may read a page. */
	const bool removes_pages = rewriter->view.hides_apps && rewriter->requested == NULL;
	json_auto_t *opaque = payload_member(result, key);
	json_auto_t *items = payload_expand(opaque, messages ? 4 : 3);
	json_t *kept;
	json_t *item;
	size_t i;

	if (removes_pages && opaque != NULL && items == NULL)
		return NULL;
	kept = json_array();
	json_array_foreach (items, i, item) {
		json_t *block = messages ? json_object_get(item, "content") : item;

		if (removes_pages && has_page(item, messages)) {
			rewriter->changed = true;
			continue;
		}
		rewrite_uri(rewriter, block);
		rewrite_uri(rewriter, json_object_get(block, "resource"));
		(void)json_array_append(kept, item);
	}
	if (rewriter->changed)
		return payload_patched(result, json_pack("{s:o}", key, kept));
	json_decref(kept);
	return json_incref(result);
}

/* Return a new reference to the result of skills/get, with the URIs of its skill qualified. */
static json_t *qualify_skill(const struct upstream *up, json_t *result)
{
	json_auto_t *opaque = payload_member(result, "skill");
	json_auto_t *skill = payload_expand(opaque, 3);
	json_t *patch =
	    json_is_object(skill)
	        ? json_pack("{s:o}", "skill", skill_prefixed_uris(skill, upstream_uri_prefix(up)))
	        : NULL;

	return patch == NULL ? json_incref(result) : payload_patched(result, patch);
}

static bool contains(struct bytes_view text, const char *needle)
{
	return memmem(text.at, text.len, needle, strlen(needle)) != NULL;
}

/* Return false if a quick search shows that no "uri" in the result needs a qualifier. The key may
 * be spelled with escapes. */
static bool may_need_qualifiers(const struct upstream *up, const struct call *call,
                                const char *requested, struct bytes_view text)
{
	/* A node's only server receives every URI that is not qualified. */
	if (!upstream_set_merges_servers(up->set, NULL) &&
	    upstream_unqualified_uri(up, call, requested) == requested)
		return false;
	return contains(text, "\"uri\"") || contains(text, "\\u006") || contains(text, "\\u007");
}

/* Open the view of the call's client on /mcp. Returns false if up is not in it. In either case, the
 * caller frees rewriter->view.sources. */
static bool open_view(struct link_rewriter *rewriter, const struct upstream *up,
                      const struct overrides *overrides, const struct call *call)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	rewriter->view = upstream_set_view(up->set, up->set->catalog, NULL);
	if (call->session == 0)
		upstream_view_select_sessionless(&rewriter->view, false);
	for (size_t i = 0; i < rewriter->view.n; i++) {
		if (rewriter->view.sources[i].provider == &up->provider)
			rewriter->source = &rewriter->view.sources[i];
	}
	if (rewriter->source != NULL && !overrides_are_empty(overrides)) {
		overrides_encode(&text, overrides);
		upstream_apply_overrides(rewriter->source, buf_view(&text));
	}
	return rewriter->source != NULL;
}

static json_t *qualify_content(const struct upstream *up, const struct overrides *overrides,
                               const struct call *call, json_t *result)
{
	static const char *const keys[CATALOG_METHOD + 1] = {[CATALOG_TOOL] = "content",
	                                                     [CATALOG_RESOURCE] = "contents",
	                                                     [CATALOG_TEMPLATE] = "contents",
	                                                     [CATALOG_PROMPT] = "messages"};
	const char *key = keys[call->entry->kind];
	struct link_rewriter rewriter = {.requested = json_opt_str(call->params, "uri")};

	if (call->entry->kind == CATALOG_SKILL &&
	    upstream_unqualified_uri(up, call, rewriter.requested) != rewriter.requested)
		return qualify_skill(up, result);
	if (key == NULL ||
	    !may_need_qualifiers(up, call, rewriter.requested, payload_bytes(result)))
		return json_incref(result);
	if (strcmp(key, "contents") != 0)
		rewriter.requested = NULL;
	result = open_view(&rewriter, up, overrides, call) ? rewrite_items(&rewriter, result, key)
	                                                   : json_incref(result);
	free(rewriter.view.sources);
	return result;
}

/* The server may have left the output to its page. */
static json_t *without_page(const struct call *call, json_t *result)
{
	json_auto_t *readable = result != NULL && call->entry->has_app
	                            ? capabilities_add_text_content(result)
	                            : json_incref(result);
	json_auto_t *patch = apps_remove_links(readable);

	return json_object_size(patch) == 0 ? json_incref(readable)
	                                    : payload_patched(readable, json_incref(patch));
}

/* A call does not say whether it came through a tool set, so all of them are treated like /mcp. */
json_t *upstream_qualify_links(const struct upstream *up, const struct overrides *overrides,
                               const struct call *call, json_t *result)
{
	json_auto_t *content = NULL;

	if (call->context.endpoint != NULL)
		return json_incref(result);
	content = qualify_content(up, overrides, call, result);
	return upstream_set_merges_servers(up->set, NULL) ? without_page(call, content)
	                                                  : json_incref(content);
}
