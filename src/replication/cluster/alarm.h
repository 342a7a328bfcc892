/* Per-member alarms. A CLUSTER_ALARM action is emitted once when an alarm is raised and once when
 * it is cleared. */
#ifndef REPLICATION_CLUSTER_ALARM_H
#define REPLICATION_CLUSTER_ALARM_H

#include "lib/base/status.h"
#include "replication/cluster/internal.h"

/* Raise an alarm for member m, unless it is already active. The printf-style message is appended to
 * the alarm's title and should give the operator the problem and the fix in one sentence. */
void alarm_raise(struct cluster *c, struct member *m, enum alarm alarm, const char *fmt, ...)
    PRINTF(4, 5);

/* Clear an alarm for member m and emit a CLUSTER_ALARM action. Does nothing if the alarm is not
 * active. */
void alarm_clear(struct cluster *c, struct member *m, enum alarm alarm);

/* Clear all active alarms for member m. */
void alarm_clear_all(struct cluster *c, struct member *m);

#endif
