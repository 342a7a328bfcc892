/* Prints the responses to the commands about revisions. All arguments are borrowed. */
#ifndef NODE_FEATURE_REVISIONS_DISPLAY_H
#define NODE_FEATURE_REVISIONS_DISPLAY_H

#include "lib/base/json.h"

/* Print the result of revision_history() as a table or as JSON. */
void revisions_print_history(const json_t *history, bool as_json);

/* Print the result of revision_show(), and return the exit code. The heading of a single part goes
 * to standard error, so that the output is plain JSON. */
int revisions_print_parts(const json_t *shown);

/* Print the report in a change's result, wrapped. Warnings are wrapped only on a terminal, so that
 * scripts can select them with grep. So are all lines of a result that does not say which of them
 * are the description. */
void revisions_print_report(const json_t *result);

#endif
