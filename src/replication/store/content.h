/* Hashes of each session's client-visible content, for comparing two clusters that have diverged.
 *
 * Values derived from the log (revisions, epochs, timestamps and owners) differ between such
 * clusters and are excluded. The hash covers attributes, keys, values, the principal, the TTL and
 * numbered events. To compare replicas within one cluster, use the digests in store.h. */
#ifndef REPLICATION_STORE_CONTENT_H
#define REPLICATION_STORE_CONTENT_H

#include <stddef.h>
#include <stdint.h>

#include "replication/store/store.h"

/* Callback that receives the ID of a session and the hash of its client-visible content. */
typedef void (*content_hash_cb)(void *arg, const struct session_id *id, uint64_t hash);

/* Call cb with a hash of the client-visible content of each of up to max sessions in ID order,
 * starting after the ID `after`, or at the first session if it is NULL. Returns the number visited,
 * which is less than max on the last page. */
size_t content_hash_page(const struct store *s, const struct session_id *after, size_t max,
                         content_hash_cb cb, void *arg);

#endif
