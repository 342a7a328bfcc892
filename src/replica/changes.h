/* What all nodes want to hear of at once: an event stream of a session that belongs to nobody. Who
 * follows it begins with its newest event. */
#ifndef REPLICA_CHANGES_H
#define REPLICA_CHANGES_H

#include "base/cursor.h"
#include "store/store.h"

struct state;

extern const struct session_id changes_session;
enum { CHANGES_STREAM = 1 };

/* Tell it, from any thread with a state of its own. Copies. Not tried for long: a change that could
 * not be told is found by who looks. */
void changes_tell(struct state *s, struct bytes_view text);

#endif
