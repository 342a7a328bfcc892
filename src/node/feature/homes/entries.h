/* Lists the entries of one upstream_home_dir (upstream/sandbox/home_entry.h). It blocks on disk
 * I/O, so a node does it on a worker thread, and erlmcp-admin reads the local one by itself. */
#ifndef NODE_FEATURE_HOMES_ENTRIES_H
#define NODE_FEATURE_HOMES_ENTRIES_H

#include "lib/base/json.h"

/* Return whether text has the form of an entry's name. */
bool homes_is_id(const char *text);

/* Return a new array of the entries in directory, or NULL with the cause in errno. The filter may
 * select a "user" or an "id".
 *
 * Each has the fields of `home list --json` that one disk can tell, with the status that its claims
 * imply. It also has its "rank", and its "owner" and "removal_ms" if it has those facts. */
json_t *homes_list_entries(const char *directory, const json_t *filter);

#endif
