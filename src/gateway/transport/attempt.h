/* Decides whether the call in a request may have run, either through this request or through an
 * earlier attempt. HTTP thread only.
 *
 * A node reads the journal last, so authentication, access rules and limits can reject the resend
 * of a call that has run. Clients repeat a call after 401 or 404 without reading the error, and the
 * repetition has a new key. A rejection therefore becomes "Outcome unknown" unless there is one of
 * two proofs: the request is a first attempt, as load balancers say in Erlmcp-Attempt, or it has
 * won BEGIN. Code that rejects a call gives only the cause and advice, and mcp/effect.h adds the
 * claim.
 *
 * The absence of a journal is no proof, because the first attempt may still be on its way to the
 * log. Reading the journal first would need a valid credential and a quorum. Letting a rejected
 * resend write BEGIN would let callers without access cause writes. A warning on every denial would
 * teach a model that its forbidden call may have happened.
 *
 * The header is honored from any address, because the chart and Compose trust no proxy by default.
 * A forged "first" misleads only its sender. A forged "again" lets it look for its own journals, at
 * the rate that is allowed for resuming streams; its denials are logged as unknown, but still
 * counted.
 *
 * To reject a possible resend without a valid credential, a node scans up to 64 KiB of its body
 * (mcp/skim.h). The event IDs of a mutating call end with its JSON-RPC ID, because nothing else
 * identifies a resumption's request once the journal is gone. */
#ifndef GATEWAY_TRANSPORT_ATTEMPT_H
#define GATEWAY_TRANSPORT_ATTEMPT_H

#include "lib/base/json.h"
#include "mcp/effect.h"

struct http_head;
struct mcp_request;

/* Size of the result of attempt_format_tag(), including the NUL. */
enum { ATTEMPT_TAG_SIZE = 24 };

/* Set request->attempt and request->content, as far as the headers determine them. */
void attempt_read_headers(struct mcp_request *request, const struct http_head *head);

/* Refine request->content with its borrowed message or batch, and keep the JSON-RPC ID. root is
 * NULL if the body is not JSON. */
void attempt_read_message(struct mcp_request *request, json_t *root);

/* Return whether the request has or may have a tools/call, whatever the tool does. */
bool attempt_may_call_tool(const struct mcp_request *request);

/* Return whether the request may be another attempt of a tools/call that was mutating. */
bool attempt_may_repeat_call(const struct mcp_request *request);

/* Return what an error with this HTTP status and JSON-RPC code may say about the request's call. */
enum call_effect attempt_find_effect(const struct mcp_request *request, unsigned http_status,
                                     int rpc_code);

/* Store the text that ends the event IDs of the request's stream in ret. For a mutating tools/call
 * with an integer ID, it is that ID, with which any node can answer a resumption even after the
 * session or the journal is gone. Otherwise it is empty. */
void attempt_format_tag(const struct mcp_request *request, char ret[ATTEMPT_TAG_SIZE]);

#endif
