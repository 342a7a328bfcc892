#include "upstream/catalog/links.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/json_scan.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "mcp/apps.h"
#include "mcp/capabilities.h"
#include "mcp/catalog.h"
#include "mcp/catalog_view.h"
#include "mcp/skill.h"
#include "upstream/catalog/catalog.h"
#include "upstream/core/state.h"

/* A result can be large, so it is edited in one pass over its text. */
struct link_rewriter {
	struct catalog_view view;
	struct catalog_source *source; /* the upstream that sent the result */
	const char *requested;         /* the URI that was read, as the client sent it, or NULL */
	struct json_scanner scanner;
	struct buf out;        /* the edited text; empty until the first change */
	const uint8_t *copied; /* the end of the text that has been copied or skipped */
	struct buf uri;        /* the current one, decoded */
	bool has_seen_uri;     /* so own_scheme is set */
	char own_scheme[32]; /* of the first URI, with its colon, if the source owns it; else "" */
	bool item_has_page;  /* the current item links to a page, or embeds one */
};

/* The objects in a result's array, from the outside in. */
enum level { IN_MESSAGE, IN_BLOCK, IN_RESOURCE };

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

/* The links of a result usually have one scheme, which no other source uses. */
static bool has_own_scheme(struct link_rewriter *rewriter, const char *uri)
{
	if (!rewriter->has_seen_uri) {
		const size_t len = strcspn(uri, ":") + 1;

		rewriter->has_seen_uri = true;
		if (len < sizeof rewriter->own_scheme &&
		    catalog_view_owns_scheme(&rewriter->view, rewriter->source, uri))
			memcpy(rewriter->own_scheme, uri, len);
	}
	return rewriter->own_scheme[0] != '\0' && text_starts_with(uri, rewriter->own_scheme);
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
	if (has_own_scheme(rewriter, uri))
		return "";
	if (is_external(rewriter, uri) &&
	    catalog_view_find(&rewriter->view, CATALOG_RESOURCE, uri).entry == NULL)
		return "";
	return catalog_view_needs_qualifier(&rewriter->view, source, uri) ? source->uri_prefix : "";
}

/* Copy the text up to `from`, and leave out the text from there to `to`. */
static void cut_text(struct link_rewriter *rewriter, const uint8_t *from, const uint8_t *to)
{
	buf_bytes(&rewriter->out, rewriter->copied, (size_t)(from - rewriter->copied));
	rewriter->copied = to;
}

/* value is the text of a "uri" member. One with an unpaired surrogate is not valid text, but a host
 * can still take it for the URI of a page. */
static void rewrite_uri(struct link_rewriter *rewriter, struct bytes_view value)
{
	const char *qualifier;
	const char *uri;
	bool is_text;

	if (value.at[0] != '"')
		return;
	buf_reset(&rewriter->uri);
	is_text = json_string_unescape(&rewriter->uri, value);
	uri = buf_text(&rewriter->uri);
	json_require_memory(&rewriter->uri);
	if (!is_text || apps_is_page(uri))
		rewriter->item_has_page = true;
	if (!is_text || strlen(uri) != rewriter->uri.len || rewriter->uri.len > CATALOG_URI_MAX)
		return;
	qualifier = qualifier_of(rewriter, uri);
	if (qualifier[0] == '\0')
		return;
	cut_text(rewriter, value.at + 1, value.at + 1);
	buf_bytes(&rewriter->out, qualifier, strlen(qualifier)); /* it is percent-encoded */
}

/* Consume the next value. If an object repeats a key, a client may use any of the members. */
/* NOLINTNEXTLINE(misc-no-recursion): each call is for a deeper level */
static void rewrite_object(struct link_rewriter *rewriter, enum level level)
{
	struct json_scanner *s = &rewriter->scanner;
	struct bytes_view key;
	struct bytes_view value;

	if (!json_scan_enter(s, '{')) {
		(void)json_scan_value(s, &value);
		return;
	}
	while (json_scan_next_member(s, &key)) {
		const bool is_uri = level != IN_MESSAGE && json_string_equals(key, "uri");

		if (level == IN_MESSAGE && json_string_equals(key, "content"))
			rewrite_object(rewriter, IN_BLOCK);
		else if (level == IN_BLOCK && json_string_equals(key, "resource"))
			rewrite_object(rewriter, IN_RESOURCE);
		else if (json_scan_value(s, &value) && is_uri)
			rewrite_uri(rewriter, value);
	}
}

/* Consume the items of an entered array. Some hosts display an embedded page, so those are removed
 * like the links to one. An item takes the comma before it along. */
static void rewrite_array(struct link_rewriter *rewriter, enum level level)
{
	/* The entry node has decided whether its endpoint may read a page. */
	const bool removes_pages = rewriter->view.hides_apps && rewriter->requested == NULL;
	struct json_scanner *s = &rewriter->scanner;
	const uint8_t *const first = s->at;
	bool has_kept_item = false;

	for (const uint8_t *start = first; json_scan_next_element(s); start = s->at) {
		const uint8_t *const copied = rewriter->copied;
		const size_t out_len = rewriter->out.len;

		if (!has_kept_item && start != first)
			cut_text(rewriter, start, s->at);
		rewriter->item_has_page = false;
		rewrite_object(rewriter, level);
		if (!removes_pages || !rewriter->item_has_page) {
			has_kept_item = true;
			continue;
		}
		rewriter->copied = copied;
		rewriter->out.len = out_len;
		cut_text(rewriter, start, s->at);
	}
}

/* Return a new reference to result, with the links and embedded resources in its array `key`
 * rewritten. */
static json_t *rewrite_items(struct link_rewriter *rewriter, json_t *result, const char *key)
{
	struct json_scanner *s = &rewriter->scanner;
	struct bytes_view name;
	struct bytes_view value;

	*s = json_scanner_of(payload_bytes(result));
	if (!json_scan_enter(s, '{'))
		return json_incref(result);
	rewriter->copied = s->begin;
	while (json_scan_next_member(s, &name)) {
		if (json_string_equals(name, key) && json_scan_enter(s, '['))
			rewrite_array(rewriter,
			              strcmp(key, "messages") == 0 ? IN_MESSAGE : IN_BLOCK);
		else
			(void)json_scan_value(s, &value);
	}
	if (rewriter->copied == s->begin)
		return json_incref(result);
	cut_text(rewriter, s->end, s->end);
	json_require_memory(&rewriter->out);
	return payload_new_unchecked(buf_view(&rewriter->out));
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

/* Return false if a quick search shows that no "uri" in the result needs a qualifier. */
static bool may_need_qualifiers(const struct upstream *up, const struct call *call,
                                const char *requested, const json_t *result)
{
	/* A node's only server receives every URI that is not qualified. */
	if (!upstream_set_merges_servers(up->set, NULL) &&
	    upstream_unqualified_uri(up, call, requested) == requested)
		return false;
	return payload_may_have_key(result, "uri");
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
	struct link_rewriter rewriter = {.requested = json_opt_str(call->params, "uri"),
	                                 .out = buf_with_limit(SIZE_MAX),
	                                 .uri = buf_with_limit(SIZE_MAX)};

	if (call->entry->kind == CATALOG_SKILL &&
	    upstream_unqualified_uri(up, call, rewriter.requested) != rewriter.requested)
		return qualify_skill(up, result);
	if (key == NULL || !may_need_qualifiers(up, call, rewriter.requested, result))
		return json_incref(result);
	if (strcmp(key, "contents") != 0)
		rewriter.requested = NULL;
	result = open_view(&rewriter, up, overrides, call) ? rewrite_items(&rewriter, result, key)
	                                                   : json_incref(result);
	free(rewriter.view.sources);
	buf_close(&rewriter.out);
	buf_close(&rewriter.uri);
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
