/* The headers of an HTTP transport that contain ${user:jwt}. HTTP thread only.
 *
 * A token is signed when its request is sent, because retries and the polling of a task can outlast
 * any token. One user's concurrent calls can have different groups, so each call carries its caller
 * among its header lines, in a pseudo-header that is replaced here. No client can supply that line,
 * as its name is not a valid header name. */
#ifndef UPSTREAM_TRANSPORT_SIGNED_HEADERS_H
#define UPSTREAM_TRANSPORT_SIGNED_HEADERS_H

#include "lib/base/json.h"
#include "upstream/core/state.h"

/* A transport can outlive the settings that it was opened with, so this owns copies of them. It is
 * zero if the transport has no such headers. */
struct signed_headers {
	json_t *templates; /* {NAME: PARTS}; see user_values_is_signed() */
	char *audience;
	json_t *identity; /* for requests that belong to no call; NULL for the gateway itself */
	identity_token_cb sign;
};

/* Set up zeroed headers for an instance of up. Free them with signed_headers_close(). */
void signed_headers_open(struct signed_headers *headers, const struct upstream *up,
                         struct instance_owner owner);
/* Free what headers owns. */
void signed_headers_close(struct signed_headers *headers);

/* Append the pseudo-header for a caller to the header lines of its call. identity is a borrowed
 * result of user_identity_encode(). Requests that belong to no call use it too from now on. Errors
 * are reported by buf_status(), or later by signed_headers_write(). */
void signed_headers_add_caller(struct signed_headers *headers, json_t *identity, struct buf *lines);

/* Append a request's header lines to out, without the pseudo-header and with the signed headers.
 * Returns NULL, or a static description of why the request must not be sent. */
const char *signed_headers_write(const struct signed_headers *headers, const char *lines,
                                 struct buf *out);

#endif
