/* What commands and removals ask a node's HTTP thread about homes: the table
 * (gateway/placement/home_table.h) and this node's copies (gateway/placement/copy_service.h).
 *
 * A request is a JSON object whose "op" is one of the words below, and so is its reply. A home is
 * named by its "owner" and "server", and one of its entries by a "rank" as well. */
#ifndef NODE_FEATURE_HOMES_REQUESTS_H
#define NODE_FEATURE_HOMES_REQUESTS_H

struct frontend_request;

/* Returns the table as this node knows it. "user" selects the rows of a user, "owner" those whose
 * owner begins with it, and "member" those whose original only that node has. "page" limits
 * them to a part of the table, counted from 0, because all of a large one would delay calls.
 *
 *   has_table    the cluster's state version has a table
 *   has_servers  a server has a sandbox, and so homes
 *   has_more     there is another page
 *   disks        the disk of each node that is on record and not gone, by its name
 *   rows         of {"owner", "server", "user", "rank", "disk", "is_packed", "node", "copy_node"};
 *                the nodes are "" for nowhere */
#define HOMES_RECORDS "records"
/* Returns this node's "copies" of the rows that are selected likewise, as {"owner", "server",
 * "time_ms"}. */
#define HOMES_COPIES "copies"
/* Returns the fields of struct copy_counts, and in "larger" the users who have a larger home set
 * aside here. */
#define HOMES_COUNTS "counts"
/* Returns the fields of copies_prepare_backup() for "age_ms". */
#define HOMES_PREPARE_BACKUP "prepare_backup"
/* Returns copies_hand_over(). */
#define HOMES_HAND_OVER "hand_over"
/* Returns copies_poll_census() for "member". */
#define HOMES_CENSUS "census"
/* Calls copies_prolong_handover(). */
#define HOMES_PROLONG_HANDOVER "prolong_handover"
/* Calls copies_cancel_handover(). */
#define HOMES_END_HANDOVER "end_handover"

/* The others write to the table. Their reply has an "error" if they have failed. */

/* Sets "is_retired" of "member". */
#define HOMES_RETIRE "retire"
/* Records the deletion of an entry. */
#define HOMES_DELETE "delete"
/* Makes the entry on "member" the original. "removal_ms" is its HOME_FACT_REMOVAL, if it has one.
 */
#define HOMES_PROMOTE "promote"

/* Return whether the request with this "op" writes to the table. */
bool homes_request_writes(const char *op);

/* Handle TO_FRONTEND_HOMES. The status is ST_NOT_FOUND if the "op" is unknown. */
void homes_on_request(struct frontend_request *request);

#endif
