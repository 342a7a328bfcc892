/* What a program or an Erlang function said, as the result of a request. Pure. */
#ifndef PROVIDER_RESULT_H
#define PROVIDER_RESULT_H

#include <stdbool.h>

#include "base/buf.h"
#include "base/cursor.h"
#include "mcp/catalog.h"

enum { OUTPUT_MESSAGE_MAX = 256 };

/* The member by which a result of each kind is known, a list. */
extern const char *const output_known_by[OFFER_KINDS];

/* Append the result of an offer's request: what the program said if that is one already (JSON with
 * content, contents or messages), else its text in the place where it belongs. failed: NULL, or why
 * it did not do its work, which is told instead of an empty text. uri: of a resource. */
void output_put(struct buf *b, const struct offer *o, const char *uri, struct bytes_view said,
                const char *failed);

/* Did it say {"error": {"code": ..., "message": ...}}: that the request itself cannot be answered?
 */
bool output_error(struct bytes_view said, int *ret_code, char ret_message[OUTPUT_MESSAGE_MAX]);

/* End the call with all that: it said this, or failed. */
struct call;
void output_tell(struct call *c, struct bytes_view said, const char *failed);

/* A line of standard error: {"progress": 3, "total": 10, "message": "..."}, {"log": any, "level":
 * "warning"}, {"ask": method, "params": {...}}, {"changed": "tools"}, {"later": true}; NULL: it is
 * just text. To be released. */
json_t *output_line(const char *line, size_t len);

#endif
