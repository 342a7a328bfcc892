/* Which delivery modes of MCP Events the gateway relays: only polling.
 *
 * The upstream would deliver a webhook directly, past the rules, the policy hook and the audit log,
 * and would not learn that its user has lost access. The events of a stream would be dropped, like
 * all unknown notifications. */
#ifndef MCP_EVENTS_H
#define MCP_EVENTS_H

#include "lib/base/json.h"

/* Return a new reference to the opaque result of a request. That of events/list has only the event
 * types that can be polled, and offers no other mode for them. */
json_t *events_limit_to_polling(const char *method, json_t *result);

#endif
