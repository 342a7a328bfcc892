/* Help text for the API functions. Used by `help(Module)` in `erlmcp eval`, by `erlmcp functions`,
 * and to generate the last section of doc/reference/api.md. */
#ifndef API_HELP_H
#define API_HELP_H

#include "lib/base/buf.h"
#include "node/api/api.h"

/* Return the entry with the details and example of module:function, or NULL if there is none. */
const struct api_entry *api_help_find(const char *module, const char *function);

/* Append help text to b: the list of modules if module is NULL, the module's functions if function
 * is NULL, and otherwise the description of one function. Returns false if the module or function
 * does not exist. */
bool api_help_text(const char *module, const char *function, struct buf *b);

/* Append the section "Functions" of doc/reference/api.md to b in Markdown format. */
void api_help_markdown(struct buf *b);

#endif
