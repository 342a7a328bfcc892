/* Collects JSON Lines from several nodes and merges them by time, for `erlmcp-admin calls` and
 * `erlmcp-admin logs`. */
#ifndef NODE_CLI_NODE_LINES_H
#define NODE_CLI_NODE_LINES_H

#include "lib/base/buf.h"
#include "lib/base/json.h"

struct cli;

/* The responses of the nodes queried so far. */
struct node_lines {
	const char *module; /* the function that returns a node's lines; borrowed */
	const char *function;
	int timeout_ms; /* for each node; may be raised before the first query */
	struct buf text;
	struct bytes_view *lines; /* in text, oldest first; set by node_lines_sort(); owned */
	size_t first;             /* earlier lines exceed the limit */
	size_t n;
	json_t *unreachable; /* names of the nodes that did not respond; owned */
	size_t responded;
};

/* Initialize an empty list for module:function(Filter). Release it with node_lines_close(). */
void node_lines_init(struct node_lines *list, const char *module, const char *function);
/* Free the responses. */
void node_lines_close(struct node_lines *list);

/* Return a new array with the names of the members in status, which is from remote_local_status(),
 * or, if the local node is down, of the configured ones. */
json_t *node_lines_members(const struct cli *c, const json_t *status);

/* Add the lines of one node that match filter, or record that the node did not respond. */
void node_lines_query(struct node_lines *list, const struct cli *c, const char *node,
                      const json_t *filter);

/* Sort the lines, each of which starts with its time, and select the latest `limit`. Call it once.
 * Returns false if out of memory. */
bool node_lines_sort(struct node_lines *list, size_t limit);

/* Add a node's reason why records may be missing to an array, unless it is NULL or there already.
 */
void node_lines_add_gap(json_t *gaps, const char *why);
/* Print a warning for each of those reasons. records is their name, such as "calls". */
void node_lines_report_gaps(const json_t *gaps, const char *records);

/* Return the value of an option as a new timestamp string, or NULL after printing an error. */
json_t *node_lines_parse_time(const char *flag, const char *value);
/* Return the value of an option as a new integer, or NULL after printing an error. */
json_t *node_lines_parse_number(const char *flag, const char *value, int min, int max);

#endif
