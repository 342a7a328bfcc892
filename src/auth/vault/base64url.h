/* Base64url without padding (RFC 4648, 5), for values in URLs, cookies and JSON. */
#ifndef AUTH_VAULT_BASE64URL_H
#define AUTH_VAULT_BASE64URL_H

#include "lib/base/buf.h"

/* Append the encoding of len bytes to out. Errors are reported by buf_status(). */
void base64url_encode(struct buf *out, const void *bytes, size_t len);

/* Append the bytes that text encodes to out. Only the output of base64url_encode() is accepted, so
 * no two texts decode to the same bytes. Returns ST_OK, ST_MALFORMED or the error of out. */
CHECKED enum status base64url_decode(struct bytes_view text, struct buf *out);

#endif
