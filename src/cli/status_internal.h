/* Internal interface between status.c and status_members.c. */
#ifndef CLI_STATUS_INTERNAL_H
#define CLI_STATUS_INTERNAL_H

#include "cli/format.h"

/* Append the table of cluster members to the status page. Replication lag is shown only if
 * lag_known is true, meaning that the queried node knows the current commit index. */
void status_print_members(const struct formatter *p, bool lag_known);
/* Append a line with the queried node's software version to the status page, followed by any
 * reachable members that run a different version. */
void status_print_versions(const struct formatter *p);
/* Append the active alarms of the queried node and all reachable members to the status page. Alarms
 * with identical text are printed once. */
void status_print_alarms(const struct formatter *p);

/* True if an element of the status's "members" is reachable and reports a stalled HTTP thread. */
bool status_member_is_stalled(const json_t *member);

#endif
