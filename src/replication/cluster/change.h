/* Membership changes on the leader: executing the active plan, granting join requests and promoting
 * standbys. Only one change runs at a time. Also raises the alarms for too few voters. */
#ifndef REPLICATION_CLUSTER_CHANGE_H
#define REPLICATION_CLUSTER_CHANGE_H

struct cluster;
struct member;
struct wire_membership_request;

/* Record a request from node m to join as a voter or standby, for change_advance() to process. The
 * request is ignored if m already belongs to a cluster. */
void change_handle_membership_request(struct cluster *c, struct member *m,
                                      const struct wire_membership_request *request);

/* Update the alarms for too few voters. On the leader, also execute the next step of the membership
 * change in progress, or start a change for a join request or standby promotion. Called once per
 * cluster_step(). */
void change_advance(struct cluster *c);

#endif
