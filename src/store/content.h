/* What a client would see of each thing in a state, as one number.
 *
 * For comparing two clusters that went apart: their logs differ from there on, so log positions
 * (the revisions, epochs and times of changes), owners and the numbers made of them differ by
 * themselves and do not count. What counts is everything that somebody wrote: texts, keys and
 * values, to whom it belongs, how long it lives and events with their numbers.
 * For comparing members of one cluster there are digests (store.h). */
#ifndef STORE_CONTENT_H
#define STORE_CONTENT_H

#include <stddef.h>
#include <stdint.h>

#include "store/store.h"

/* Callback that receives the ID of a session and the hash of its client-visible content. */
typedef void (*content_hash_cb)(void *arg, const struct session_id *id, uint64_t hash);

/* Visit at most max sessions after `after` (NULL: from the first), in order of their ids.
 * Returns how many; less than max: there are no more. */
size_t content_hash_page(const struct store *s, const struct session_id *after, size_t max,
                         content_hash_cb cb, void *arg);

#endif
