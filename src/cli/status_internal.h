/* What status.c and status_members.c share; nobody else includes it. */
#ifndef CLI_STATUS_INTERNAL_H
#define CLI_STATUS_INTERNAL_H

#include "cli/format.h"

/* All members in one table. lag_known: the node that answers knows what is committed. */
void show_members(const struct page *p, bool lag_known);
/* One line: which release runs where. */
void show_versions(const struct page *p);
/* Those of all members, each once. */
void show_alarms(const struct page *p);

/* True if an element of the status's "members" is reachable and reports a stalled HTTP thread. */
bool show_member_is_stalled(const json_t *member);

#endif
