/* Accounting of the memory of pending requests. */
#ifndef GATEWAY_CORE_RETAINED_H
#define GATEWAY_CORE_RETAINED_H

#include <stddef.h>

#include "lib/base/json.h"
#include "upstream/provider/limit_error.h"

struct gateway;
struct quota_account;

/* The memory charged for one pending JSON-RPC message against the node's limit for parsed requests.
 * A zeroed struct holds no charge. */
struct retained {
	struct gateway *gateway;
	size_t bytes;
	struct quota_account *account; /* also charged for it; holds a reference; may be NULL */
	bool is_call;                  /* it counts as one of that account's concurrent calls */
};

/* Error message for a request that is rejected because retained_fits() returned false. */
#define MCP_OVERLOADED                                           \
	"pending requests have reached the node's memory limit " \
	"(mcp_request_bytes_max)"

/* Add the estimated size of a parsed message to the gateway's memory usage for pending requests,
 * and record it in r, replacing any previous charge. Takes no reference to message and does not
 * enforce the limit; see retained_fits(). */
void retained_charge(struct retained *r, struct gateway *gw, json_t *message);

/* Like retained_charge(), for a serialized message of the given size. */
void retained_charge_bytes(struct retained *r, struct gateway *gw, size_t bytes);

/* Subtract the bytes recorded in r from the gateway's memory usage for pending requests, and zero
 * r. Does not free the message. Does nothing if r holds no charge. */
void retained_release(struct retained *r);

/* Return whether the memory of all pending requests, including the one already charged to r, is
 * within the node's limit. Large messages may fill only part of it; see budget_admits(). */
bool retained_fits(const struct retained *r);

/* Charge the bytes in r to a principal's account as well, and one concurrent call if is_call. This
 * replaces an earlier assignment, and lasts until r is released. account may be NULL. */
void retained_assign(struct retained *r, struct quota_account *account, bool is_call);

/* Return the limit of r's account that r exceeds, or PRINCIPAL_LIMIT_NONE. */
enum principal_limit retained_exceeded_limit(const struct retained *r);

#endif
