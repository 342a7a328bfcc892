/* The metadata of MCP Apps (extension io.modelcontextprotocol/ui). An app is a page, normally a
 * resource with a ui:// URI, that a tool or its result links to in _meta. */
#ifndef MCP_APPS_H
#define MCP_APPS_H

#include <stdbool.h>

#include "lib/base/json.h"

/* The scheme of page URIs, with its separator. */
#define APPS_PAGE_SCHEME "ui://"

/* The end of the authority of a qualified page URI, ui://UPSTREAM.erlmcp/URI. Hosts require the
 * scheme. The name is in the authority because removing dot segments cannot change that part. */
#define APPS_QUALIFIER_END ".erlmcp/"

/* How the page URIs of one upstream are shown to clients. */
struct page_qualifier {
	const char *prefix; /* borrowed; needs no escaping in JSON; NULL if URIs are unchanged */
	bool is_optional;   /* a plain URI cannot lead anywhere else */
};

/* The number of members of _meta that can link to a page. */
enum { APPS_LINK_COUNT = 3 };

/* Return whether uri has the scheme of pages. */
bool apps_is_page(const char *uri);
/* Return whether uri has the form of a qualified page URI, whether or not its upstream exists. */
bool apps_is_qualified(const char *uri);
/* Return what clients must put before the URI of a page. It is borrowed, and may be empty. */
const char *apps_page_prefix(const struct page_qualifier *qualifier, const char *uri);

/* Return a new merge patch (payload_patch()) that qualifies the page links of a tool or result,
 * which may be opaque. It covers _meta.ui.resourceUri and the earlier "ui/resourceUri" and
 * "openai/outputTemplate", and removes a link that is not valid text. The patch is empty if nothing
 * changes. */
json_t *apps_qualify_links(const struct page_qualifier *qualifier, const json_t *object);

/* Return whether a tool definition links to the page uri, or to any page if uri is NULL. */
bool apps_tool_links_to(const json_t *tool, const char *uri);
/* Return whether a tool definition shows that its server has an app: it links to a page, or names
 * "app" in its visibility. */
bool apps_tool_has_app(const json_t *tool);
/* Return whether the visibility of a tool definition lets apps call it, as it does by default. */
bool apps_may_call(const json_t *tool);
/* Return a new merge patch (payload_patch()) after which apps may not call a tool. */
json_t *apps_model_only(void);

#endif
