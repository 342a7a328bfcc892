/* Cluster-wide change notifications, stored as an event stream of a reserved session that belongs
 * to no client. Subscribers start at the newest event. */
#ifndef REPLICATION_REPLICA_CHANGES_H
#define REPLICATION_REPLICA_CHANGES_H

#include "lib/base/cursor.h"
#include "replication/store/store.h"

struct state;

/* ID of the reserved session whose event stream carries cluster-wide change notifications. */
extern const struct session_id changes_session;

enum {
	CHANGES_STREAM = 1,    /* ID of that event stream */
	CHANGES_RETAINED = 64, /* events; a reader that lags further must assume any change */
};

/* Publish a change notification to all nodes. Copies text. Call from the thread that owns s.
 * Delivery is best effort: if it fails, readers discover the change on their next query. */
void changes_publish(struct state *s, struct bytes_view text);

#endif
