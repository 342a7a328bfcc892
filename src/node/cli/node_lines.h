/* Collects JSON Lines from several nodes and merges them by time, for `erlmcp-admin calls` and
 * `erlmcp-admin logs`. */
#ifndef NODE_CLI_NODE_LINES_H
#define NODE_CLI_NODE_LINES_H

#include "lib/base/buf.h"
#include "lib/base/calendar.h"
#include "lib/base/json.h"
#include "node/cli/text_table.h"

struct survey;

enum { NODE_LINES_LIMIT_MAX = 10000 }; /* no node returns more lines from one source */

/* The replies so far. The lines from `first` up to `end` are selected. */
struct node_lines {
	struct buf text;
	struct bytes_view *lines; /* in text, oldest first; set by node_lines_sort(); owned */
	size_t n;
	size_t first;
	size_t end;
	json_t *unreachable; /* names of the nodes that left any question unanswered; owned */
	size_t responded;
	char continuation[TIMESTAMP_SIZE + 24]; /* see node_lines_cut() */
};

/* Initialize an empty list. Release it with node_lines_close(). */
void node_lines_init(struct node_lines *list);
/* Free the replies. */
void node_lines_close(struct node_lines *list);

/* Add the replies to the latest question of a survey. This invalidates `lines`. */
void node_lines_add(struct node_lines *list, const struct survey *survey);

/* Sort the lines, each of which starts with its time, and select all. */
void node_lines_sort(struct node_lines *list);
/* Select the latest `limit` lines that precede the latest `skip`. */
void node_lines_select(struct node_lines *list, size_t skip, size_t limit);

/* Return the Unix time of line i in milliseconds, or 0 if it has none. */
int64_t node_lines_time(const struct node_lines *list, size_t i);

/* Describe a selection that is not empty, with the --until that selects exactly the earlier lines.
 * If the cut divides the lines of one millisecond, its value is TIME~SKIP, which leaves out the
 * latest SKIP lines before TIME. The result borrows from list. */
struct list_cut node_lines_cut(struct node_lines *list, const char *items);

/* Add a node's reason why records may be missing to an array, unless it is NULL or there already.
 */
void node_lines_add_gap(json_t *gaps, const char *why);
/* Print a warning for each of those reasons. records is their name, such as "calls". */
void node_lines_report_gaps(const json_t *gaps, const char *records);

/* Return the value of an option as a new timestamp string, or NULL after printing an error. */
json_t *node_lines_parse_time(const char *flag, const char *value);
/* Like that for --until, where a date includes its day. Unless ret_skip is NULL, the value may be
 * from node_lines_cut(). */
json_t *node_lines_parse_until(const char *value, size_t *ret_skip);
/* Return the value of an option as a new integer, or NULL after printing an error. */
json_t *node_lines_parse_number(const char *flag, const char *value, int min, int max);

#endif
