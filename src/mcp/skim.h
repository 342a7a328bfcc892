/* Reads just enough of a client's message to word its rejection. The sender may have no credential,
 * so it must not be able to choose how much is decoded. */
#ifndef MCP_SKIM_H
#define MCP_SKIM_H

#include "lib/base/cursor.h"
#include "lib/base/json.h"

/* Return a new stand-in for a message or batch, in the form of rpc_parse(), or NULL if text is
 * neither or is a batch that is too long. It must never be dispatched.
 *
 * A message keeps only "jsonrpc", "id" and "method", and of its params "task", "requestState" and
 * the protocol version in "_meta". An object or array in these stays opaque, and the last duplicate
 * wins. The rest is only scanned. */
json_t *rpc_skim(struct bytes_view text);

#endif
