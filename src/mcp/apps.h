/* The metadata of MCP Apps (extension io.modelcontextprotocol/ui). An app is a page, normally a
 * resource with a ui:// URI, that a tool or its result links to in _meta. */
#ifndef MCP_APPS_H
#define MCP_APPS_H

#include "lib/base/json.h"

/* Return whether uri has the scheme of pages. */
bool apps_is_page(const char *uri);

/* Return a new merge patch (payload_patch()) that removes the page links of a tool or result, which
 * may be opaque: _meta.ui.resourceUri, and the earlier "ui/resourceUri" and
 * "openai/outputTemplate". The patch is empty if there are none. */
json_t *apps_remove_links(const json_t *object);

/* Return whether a tool definition links to the page uri, or to any page if uri is NULL. */
bool apps_tool_links_to(const json_t *tool, const char *uri);
/* Return whether a tool definition shows that its server has an app: it links to a page, or names
 * "app" in its visibility. */
bool apps_tool_has_app(const json_t *tool);
/* Return whether the visibility of a tool definition lets apps call it, as it does by default. */
bool apps_may_call(const json_t *tool);

#endif
