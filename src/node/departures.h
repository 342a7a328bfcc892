/* Removes members without losing their users' files (doc/operations/membership.md).
 *
 * Every command that removes a member passes through here, on the node that has received it. A
 * *departure* has these phases:
 *
 *   HANDING_OVER  The leaver still runs, and is polled until it has handed its homes over. If that
 *                 is impossible, or it stops answering, the command is refused. A leaver of an
 *                 earlier release is searched instead, and must have no files.
 *   COUNTING      It does not run, or the operator accepts the loss. The table and the members'
 *                 copies tell whose files go back to which time.
 *   SUBMITTING    The leaver is recorded as retired, and the leader gets the command.
 *   CHANGING      The membership change runs. The polls keep the leaver from starting instances
 *                 until it sees the change, and then it prolongs its handover itself. If it stays a
 *                 member, the record is taken back.
 *   ENDED         The status shows the outcome for a minute.
 *
 * A caller gets the leader's answer, unless the handover takes more than a moment. It is then told
 * what is awaited, and the departure goes on without it.
 *
 * Nothing here is durable. If this node stops before the leader has the command, the handover
 * lapses, and the leaver stays a member. A member that leaves without the record is only away, so a
 * failure to write it loses nothing.
 *
 * Node's loop only. */
#ifndef NODE_DEPARTURES_H
#define NODE_DEPARTURES_H

#include <stdint.h>

#include "lib/base/json.h"
#include "replication/replica/core.h"

struct node;

/* Implements api_host_ops.change_membership; arg is the node. */
void departures_on_command(void *arg, const struct membership_command *command, bool accepts_loss,
                           core_membership_cb done, void *done_arg);

/* Implements api_host_ops.describe_handover; arg is the node. */
const char *departures_describe_handover(void *arg);

/* Return a new array of {"node", "state", "text"}, for the departures that went on without their
 * caller. The state is "waiting", "started" or "refused". */
json_t *departures_status(const struct node *n);

/* Do what is due. Call it on every iteration of the loop. */
void departures_tick(struct node *n, int64_t now_us);

/* Answer the callers that still wait. Call it when the node begins to close. */
void departures_close(struct node *n);

/* Free the departures, after the loop has ended. */
void departures_free(struct node *n);

#endif
