/* What Erlang functions return and say, as texts and JSON. Pure. */
#ifndef PROVIDER_ERLANG_RESULT_H
#define PROVIDER_ERLANG_RESULT_H

#include <jansson.h>

#include "base/buf.h"
#include "mcp/catalog.h"

struct term;

enum { ERLANG_WHY_MAX = 512 }; /* bytes of a reason, its NUL included */

/* What a function returned, as output_tell() wants it: text of a binary or iodata; JSON of a map,
 * a list of contents or any other list; anything else as the shell prints it. False: it is {error,
 * Reason}, or there is no text for it: why says so. */
bool erlang_result(const struct term *value, enum offer_kind kind, struct buf *said,
                   char why[ERLANG_WHY_MAX]);

/* A reason, in one line. */
void erlang_reason(const struct term *reason, char why[ERLANG_WHY_MAX]);

/* A message to the log: its text, its JSON, or as the shell prints it. To be released. */
json_t *erlang_message(const struct term *message);

#endif
