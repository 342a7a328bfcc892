/* Implementation of Erlang's io_lib:format/2. */
#ifndef ERLANG_EVAL_FORMAT_H
#define ERLANG_EVAL_FORMAT_H

#include "erlang/eval/text.h"

/* Format the list args like io_lib:format/2 and append the characters to out. Returns false on
 * failure; an invalid format string or argument raises badarg. */
bool format_text(struct machine *m, const struct term *format, const struct term *args,
                 struct chars *out);

#endif
