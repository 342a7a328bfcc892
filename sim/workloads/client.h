/* Simulated store clients. Each issues one operation at a time to any node, retries under the same
 * request ID if the outcome is unknown, and records a history. client.c generates the register
 * operations, and object.c all others. */
#ifndef SIM_WORKLOADS_CLIENT_H
#define SIM_WORKLOADS_CLIENT_H

#include "sim/workloads/op.h"
#include "sim/world.h"

/* Create two simulated store clients per node. Release them with clients_free(). */
struct clients *clients_new(struct world *w);

/* Free the simulated store clients and their operations. Accepts NULL. */
void clients_free(struct clients *clients);

/* Schedule the first operation of each simulated store client. */
void clients_start(struct world *w);

/* Handle a client's timer (EVENT_CLIENT). A timeout_tag of 0 starts the next operation. Any other
 * value is (operation ID << 8 | attempt number) and times out that attempt if it is still
 * pending. */
void clients_on_timer(struct world *w, unsigned client, uint64_t timeout_tag);

/* Deliver a node's reply to its client and free it. `reply` is the handle carried by
 * EVENT_REPLY. */
void clients_on_reply(struct world *w, uint64_t reply);

/* Return the ID of the session that holds register number `session` (below SIM_SESSIONS). */
struct session_id clients_session_id(const struct world *w, unsigned session);

/* Free a reply that will never be delivered. `reply` is the handle carried by EVENT_REPLY. */
void clients_discard_reply(uint64_t reply);

/* Return the client operation with the given ID, or NULL if there is none. */
const struct op *clients_find_op(const struct world *w, uint64_t id);
/* Return the ID of the latest write invoked on register number `session`, or 0 if there is none.
 * Earlier writes are linked through op.prev_write. */
uint64_t clients_latest_write(const struct world *w, unsigned session);

#endif
