/* Applies the per-principal limits to requests (doc/guides/limits.md). */
#ifndef GATEWAY_TRANSPORT_LIMIT_H
#define GATEWAY_TRANSPORT_LIMIT_H

struct mcp_request;

/* PHASE_READ_BODY, before and after the body arrives: charge the connection and the body to the
 * principal. Returns false after sending an error. */
bool limit_admit_transfer(struct mcp_request *request);

/* PHASE_LIMIT: charge the request to its principal and to the node. It is charged once, however
 * often the phase runs. Returns false after sending an error.
 *
 * A resend must not lose its result to a limit, least of all one that its first attempt has filled.
 * It continues with request->limit.exceeded set until its journal has been looked up. */
bool limit_admit_request(struct mcp_request *request);

/* Return the token that a batch has taken, because each of its messages now takes one. */
void limit_split_batch(struct mcp_request *request);

/* Release the connection and the account of a request that has ended. */
void limit_release(struct mcp_request *request);

#endif
