/* A pending request to a policy engine. policy_hook.c starts it, and call.c cancels it when its
 * call changes state. */
#ifndef GATEWAY_CALL_POLICY_QUERY_H
#define GATEWAY_CALL_POLICY_QUERY_H

#include <stdlib.h>

#include "gateway/core/retained.h"
#include "lib/http/io/fetch.h"

struct gateway_call;

/* One evaluation, which its call owns. */
struct policy_query {
	struct gateway_call *call;
	struct http_fetch fetch;
	struct retained retained; /* the memory of the request, and of a result that is held back */
	void (*on_decision)(struct gateway_call *call, const char *denial);
};

/* Cancel and free *query without running its callback, and set it to NULL, which it may be already.
 */
static inline void policy_query_cancel(struct policy_query **query)
{
	if (*query == NULL)
		return;
	http_fetch_close(&(*query)->fetch);
	retained_release(&(*query)->retained);
	free(*query);
	*query = NULL;
}

#endif
