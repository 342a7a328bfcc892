/* Base64 (RFC 4648, 4), and base64url without padding (RFC 4648, 5) for values in URLs, cookies and
 * JSON. */
#ifndef LIB_BASE_BASE64_H
#define LIB_BASE_BASE64_H

#include "lib/base/buf.h"

/* Append the encoding of len bytes to out. Errors are reported by buf_status(). */
void base64_encode(struct buf *out, const void *bytes, size_t len);

/* Append the bytes that text encodes to out. Only the output of base64_encode() is accepted, so no
 * two texts decode to the same bytes. Returns ST_OK, ST_MALFORMED or the error of out. */
CHECKED enum status base64_decode(struct bytes_view text, struct buf *out);

/* Like base64_encode(), for base64url. */
void base64url_encode(struct buf *out, const void *bytes, size_t len);

/* Like base64_decode(), for base64url. */
CHECKED enum status base64url_decode(struct bytes_view text, struct buf *out);

#endif
