/* Cluster-wide change notifications, stored as an event stream of a reserved session that belongs
 * to no client. Subscribers start at the newest event. */
#ifndef REPLICA_CHANGES_H
#define REPLICA_CHANGES_H

#include "base/cursor.h"
#include "store/store.h"

struct state;

/* ID of the reserved session whose event stream carries cluster-wide change notifications. */
extern const struct session_id changes_session;

/* ID of the event stream in changes_session that carries the change notifications. */
enum { CHANGES_STREAM = 1 };

/* Publish a change notification to all nodes. Copies text. Call from the thread that owns s.
 * Delivery is best effort: if it fails, readers discover the change on their next query. */
void changes_publish(struct state *s, struct bytes_view text);

#endif
