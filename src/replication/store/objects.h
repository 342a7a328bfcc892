/* Queries for event streams and expiry. As with the queries in store.h, the caller confirms a read
 * index first, and results are valid until the next command is applied. */
#ifndef REPLICATION_STORE_OBJECTS_H
#define REPLICATION_STORE_OBJECTS_H

#include "replication/store/store.h"
#include "replication/store/stream.h"

/* Return a session's stored event streams (replay logs), or NULL if it has none or does not exist.
 * The result is borrowed and valid until the next store_apply(). */
const struct streams *store_streams(const struct store *s, const struct session_id *id);

/* Return true if an object with this ID exists and will expire when left idle. */
bool store_has_ttl(const struct store *s, const struct session_id *id);

#endif
