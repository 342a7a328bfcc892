/* Prints the responses to the commands that read revisions. All arguments are borrowed. */
#ifndef NODE_FEATURE_REVISIONS_DISPLAY_H
#define NODE_FEATURE_REVISIONS_DISPLAY_H

#include <stdbool.h>

#include "lib/base/json.h"

/* Print the result of revision_history() as a table or as JSON. */
void revisions_print_history(const json_t *history, bool as_json);

/* Print the result of revision_show(), and return the exit code. The heading of a single part goes
 * to standard error, so that the output is plain JSON. */
int revisions_print_parts(const json_t *shown);

#endif
