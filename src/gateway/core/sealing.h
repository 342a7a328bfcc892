/* Encrypts the messages of upstreams with per-user values before they enter the replicated state.
 *
 * Such an upstream may echo a user's secret in any form. Its results and notifications reach the
 * client unchanged, but must not be readable in the Raft log or a backup. HTTP thread only.
 *
 * A sealed message is a JSON object whose first member, "erlmcp/sealed", has its sealed parts
 * (auth/vault/keyring.h), each followed by a dot. For a JSON-RPC response, the other members are
 * those of an error response with the same ID, which a node that lacks the key delivers instead. */
#ifndef GATEWAY_CORE_SEALING_H
#define GATEWAY_CORE_SEALING_H

#include <stdbool.h>

#include "lib/base/buf.h"

struct gateway;
struct session_id;

/* Append message to out, sealed for the session in which it will be stored. Without a usable
 * secrets_key_file, it is appended as it is. Errors are recorded in the status of out. */
void message_seal(const struct gateway *gw, const struct session_id *session,
                  struct bytes_view message, struct buf *out);

/* Return whether a stored message is sealed. */
bool message_is_sealed(struct bytes_view stored);

/* Append the original of a sealed message to out, and return true. If that is impossible, return
 * false after appending the error response or, for any other kind of message, nothing. */
bool message_unseal(const struct gateway *gw, const struct session_id *session,
                    struct bytes_view stored, struct buf *out);

#endif
