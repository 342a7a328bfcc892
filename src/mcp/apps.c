#include "mcp/apps.h"

#include <string.h>
#include <strings.h>

#include "lib/base/json_text.h"
#include "mcp/payload.h"

#define PAGE_SCHEME "ui://"

enum { LINK_COUNT = 3 };

/* The members of _meta, or of _meta.ui, that link to a page. */
static const struct {
	bool in_ui;
	const char *key;
} links[LINK_COUNT] = {
    {true, "resourceUri"}, {false, "ui/resourceUri"}, {false, "openai/outputTemplate"}};

bool apps_is_page(const char *uri)
{
	return strncasecmp(uri, PAGE_SCHEME, strlen(PAGE_SCHEME)) == 0;
}

/* Return the object at key, adding it if necessary. */
static json_t *child_object(json_t *parent, const char *key)
{
	if (json_object_get(parent, key) == NULL)
		(void)json_object_set_new(parent, key, json_object());
	return json_object_get(parent, key);
}

/* Return a new reference to a page link in a _meta object, which may be opaque, or NULL if it is
 * absent. index is less than LINK_COUNT. The value can have any type. */
static json_t *apps_link(const json_t *meta, size_t index)
{
	json_auto_t *ui = links[index].in_ui ? payload_member(meta, "ui") : NULL;

	return payload_member(links[index].in_ui ? ui : meta, links[index].key);
}

json_t *apps_remove_links(const json_t *object)
{
	json_auto_t *meta = payload_member(object, "_meta");
	json_t *patch = json_object();

	for (size_t i = 0; i < LINK_COUNT; i++) {
		json_auto_t *link = apps_link(meta, i);
		json_t *holder;

		if (link == NULL)
			continue;
		holder = child_object(patch, "_meta");
		(void)json_object_set_new(links[i].in_ui ? child_object(holder, "ui") : holder,
		                          links[i].key, json_null());
	}
	return patch;
}

bool apps_tool_links_to(const json_t *tool, const char *uri)
{
	json_auto_t *meta = payload_member(tool, "_meta");
	bool found = false;

	for (size_t i = 0; !found && i < LINK_COUNT; i++) {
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
