/* The operator's policy for URLs that come from the metadata of a client or an upstream. */
#ifndef NODE_FEATURE_FETCH_GUARD_H
#define NODE_FEATURE_FETCH_GUARD_H

#include "lib/http/io/client.h"

/* Return the guard for requests to such URLs. Any thread may use it, from this feature's start hook
 * until features_close(). */
const struct http_guard *fetch_guard(void);

#endif
