/* Crash detection: establishing that a peer process has exited, using evidence from its kernel.
 *
 * Missing heartbeats prove nothing, since the peer may be partitioned, stopped or slow. Each link
 * therefore has an idle liveness connection (erlang/net/liveness.c), on which the peer's kernel
 * sends a FIN once no process holds the socket open. That process can no longer answer clients, so
 * promises made to it are void. This applies to one process, never to a name or address: a
 * restarted node is a different process.
 *
 * The FIN is trusted only on a direct connection, because a proxy could close one half and keep the
 * other open. To verify this, both nodes exchange the endpoints that they observe. A node that
 * detects an exit notifies all other peers.
 *
 * See doc/internals/safety.md for the safety argument and for what does not count as evidence.
 *
 * A digest of the handshake's challenges ties the liveness connection to its link, and the random
 * ID in that link's messages identifies the process. Promises are released only if that process led
 * the current term. If a process that was declared dead answers a later message, the node raises
 * ALARM_WRONGLY_DECLARED_DEAD and uses only timeouts from then on. */
#ifndef REPLICATION_CLUSTER_CRASH_DETECTOR_H
#define REPLICATION_CLUSTER_CRASH_DETECTOR_H

#include <stdint.h>

#include "lib/base/status.h"

struct cluster;
struct cursor;
struct link_endpoints;
struct member;
struct wire_heartbeat;

/* Record the socket addresses of a new liveness connection to peer m, an idle TCP connection whose
 * closing reveals that m has exited. Sends them to m, so that it can verify that no proxy is in
 * between. Ignored unless epoch is the number of the current link to m. */
void crash_detector_on_connect(struct cluster *c, struct member *m, uint64_t epoch,
                               const struct link_endpoints *ends);

/* Handle a message in which peer m reports the endpoints of its idle crash detection connection
 * (WIRE_ENDPOINTS) or the exit of another node (WIRE_PROCESS_EXIT). Returns ST_MALFORMED if body
 * cannot be decoded. */
CHECKED enum status crash_detector_on_message(struct cluster *c, struct member *m,
                                              struct cursor *body);

/* Handle peer m's kernel closing the idle TCP connection that is kept for crash detection. If no
 * proxy was in between and epoch is the number of the current link to m, declare that m's process
 * has exited and notify the other peers. */
void crash_detector_on_close(struct cluster *c, struct member *m, uint64_t epoch);

/* Check whether a heartbeat proves that peer m was wrongly declared dead. If so, raise an alarm and
 * disable crash detection until this node restarts. */
void crash_detector_on_heartbeat(struct cluster *c, struct member *m,
                                 const struct wire_heartbeat *heartbeat);

/* Emit CLUSTER_LEADER_DEAD if this node's leader is known to have exited, so that an election need
 * not wait for its lease to expire. Called once per cluster_step(). */
void crash_detector_advance(struct cluster *c);

/* Return true if the latest link to m whose endpoints are known passed through a proxy or address
 * translation. */
bool crash_detector_is_proxied(const struct member *m);

#endif
