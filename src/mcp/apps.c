#include "mcp/apps.h"

#include <string.h>
#include <strings.h>

#include "lib/base/json_text.h"
#include "mcp/payload.h"

/* The members of _meta, or of _meta.ui, that link to a page. */
static const struct {
	bool in_ui;
	const char *key;
} links[APPS_LINK_COUNT] = {
    {true, "resourceUri"}, {false, "ui/resourceUri"}, {false, "openai/outputTemplate"}};

bool apps_is_page(const char *uri)
{
	return strncasecmp(uri, APPS_PAGE_SCHEME, strlen(APPS_PAGE_SCHEME)) == 0;
}

bool apps_is_qualified(const char *uri)
{
	const char *end = apps_is_page(uri) ? strcasestr(uri, APPS_QUALIFIER_END) : NULL;

	return end != NULL &&
	       strchr(uri + strlen(APPS_PAGE_SCHEME), '/') == end + strlen(APPS_QUALIFIER_END) - 1;
}

const char *apps_page_prefix(const struct page_qualifier *qualifier, const char *uri)
{
	return qualifier->prefix == NULL || (qualifier->is_optional && !apps_is_qualified(uri))
	           ? ""
	           : qualifier->prefix;
}

/* Return the object at key, adding it if necessary. */
static json_t *child_object(json_t *parent, const char *key)
{
	if (json_object_get(parent, key) == NULL)
		(void)json_object_set_new(parent, key, json_object());
	return json_object_get(parent, key);
}

static void patch_link(json_t *patch, const struct page_qualifier *qualifier, size_t index,
                       const json_t *link)
{
	const char *uri = payload_text(link);
	const char *prefix;
	json_t *holder;

	if (uri == NULL || payload_stored_bytes(link).len == 0)
		return;
	prefix = apps_page_prefix(qualifier, uri);
	if (prefix[0] == '\0')
		return;
	holder = child_object(patch, "_meta");
	(void)json_object_set_new(
	    links[index].in_ui ? child_object(holder, "ui") : holder, links[index].key,
	    json_is_str(link, uri) ? json_sprintf("%s%s", prefix, uri) : json_null());
}

/* Return a new reference to a page link in a _meta object, which may be opaque, or NULL if it is
 * absent. index is less than APPS_LINK_COUNT. The value can have any type. */
static json_t *apps_link(const json_t *meta, size_t index)
{
	json_auto_t *ui = links[index].in_ui ? payload_member(meta, "ui") : NULL;

	return payload_member(links[index].in_ui ? ui : meta, links[index].key);
}

json_t *apps_qualify_links(const struct page_qualifier *qualifier, const json_t *object)
{
	json_auto_t *meta = payload_member(object, "_meta");
	json_t *patch = json_object();

	for (size_t i = 0; i < APPS_LINK_COUNT; i++) {
		json_auto_t *link = apps_link(meta, i);

		patch_link(patch, qualifier, i, link);
	}
	return patch;
}

bool apps_tool_links_to(const json_t *tool, const char *uri)
{
	json_auto_t *meta = payload_member(tool, "_meta");
	bool found = false;

	for (size_t i = 0; !found && i < APPS_LINK_COUNT; i++) {
		json_auto_t *link = apps_link(meta, i);

		found = payload_type(link) == JSON_STRING &&
		        (uri == NULL || strcmp(payload_text(link), uri) == 0);
	}
	return found;
}

static bool is_visible_to_apps(const json_t *tool, bool by_default)
{
	const json_t *visibility =
	    json_object_get(json_object_get(json_object_get(tool, "_meta"), "ui"), "visibility");

	return json_has_str(visibility, "app") || (by_default && !json_is_array(visibility));
}

bool apps_tool_has_app(const json_t *tool)
{
	return apps_tool_links_to(tool, NULL) || is_visible_to_apps(tool, false);
}

bool apps_may_call(const json_t *tool)
{
	return is_visible_to_apps(tool, true);
}

json_t *apps_model_only(void)
{
	return json_pack("{s:{s:{s:[s]}}}", "_meta", "ui", "visibility", "model");
}
