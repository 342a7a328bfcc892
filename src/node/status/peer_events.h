/* The part of another member's flight recorder that the status page needs: its events of the last
 * hour, and the earlier ones that tell the state in which that hour began. No I/O. */
#ifndef NODE_STATUS_PEER_EVENTS_H
#define NODE_STATUS_PEER_EVENTS_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"

enum { PEER_EVENTS_MAX = 150 }; /* the page is sent all of them every second */

/* A zeroed struct is empty. */
struct peer_events {
	json_t *list;     /* oldest first; owned; may be NULL */
	int64_t until_ms; /* the member's Unix time before which all events have been read */
};

/* Take in the text that erlmcp_flight_recorder:read(until_ms) has returned. Does nothing unless it
 * starts with the member's clock. */
void peer_events_add(struct peer_events *events, struct bytes_view text);

#endif
