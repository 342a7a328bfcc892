/* Who is dead for certain: evidence that the system of the other side gives.
 *
 * Silence says nothing about a process: it may be cut off, stopped, or slow. But beside each link
 * runs a life line (erlang/net/liveness.c), and an orderly end of that (a FIN) is sent by the
 * kernel that holds its other end when no process has it open any more. That process is dead: it
 * answers nobody, and no promise to it binds anybody. This is true of a process, never of a name or
 * an address: whoever comes back is another one.
 *
 * It counts only where nobody stands between the two, who could end one half of the connection
 * and keep the other: both sides tell each other its ends as they see them. Who sees such an end
 * tells all others.
 *
 * doc/decisions/0011-evidence-of-death.md says why this is safe, and what is no evidence. */
#ifndef CLUSTER_CRASH_DETECTOR_H
#define CLUSTER_CRASH_DETECTOR_H

#include <stdbool.h>
#include <stdint.h>

#include "base/status.h"

struct cluster;
struct cursor;
struct link_ends;
struct member;
struct wire_heartbeat;

/* A life line runs beside the link to m: tell it what we see of that. */
void death_line(struct cluster *c, struct member *m, uint64_t epoch, const struct link_ends *ends);

/* m says which ends the link has, or that a process is dead. */
CHECKED enum status death_take(struct cluster *c, struct member *m, struct cursor *body);

/* The system at the other end says that nobody holds the life line of this link any more. */
void death_told(struct cluster *c, struct member *m, uint64_t epoch);

/* Should a heartbeat prove that the dead live, evidence is not believed any more. */
void death_take_heartbeat(struct cluster *c, struct member *m,
                          const struct wire_heartbeat *heartbeat);

/* The process that m last was is dead. */
bool death_known(const struct cluster *c, const struct member *m);

/* Free this node of a dead leader. */
void death_advance(struct cluster *c);

#endif
