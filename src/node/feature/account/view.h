/* Renders the account page, with one function per section. HTTP thread only. */
#ifndef NODE_FEATURE_ACCOUNT_VIEW_H
#define NODE_FEATURE_ACCOUNT_VIEW_H

#include "lib/base/buf.h"
#include "node/feature/sign_in/result.h"

struct caller;
struct failure_search;
struct gateway;
struct ipc_session;

/* What the page is rendered from, after a confirmed read. All pointers are borrowed. */
struct account_view {
	struct gateway *gateway;
	const struct caller *caller;
	const struct ipc_session *overrides; /* the user's own lists of tools, or NULL */
	const struct failure_search *failures;
	const char *csrf_token;
	const struct page_result *result; /* of the latest action, or NULL */
};

/* Start a page in html, as page_begin() does, and append all sections. Returns the HTTP status,
 * which is that of the result if the page shows it. */
unsigned account_render(struct buf *html, const struct account_view *view);

#endif
