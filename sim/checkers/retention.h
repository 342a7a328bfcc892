/* Checks that call journals last as long as doc/internals/protocol/call-journal.md says, and no
 * longer, and that a full store gives up only delivered results.
 *
 * The checker applies the committed log to a store of its own, one command at a time. That store
 * never loads a snapshot during the run, and every replica must have its digest. From the journal
 * events and the log times at which they are applied, the checker derives until when each journal
 * must exist and by when it must be gone. It does not read the lifetimes in the store.
 *
 * Retention takes up to hours. After the run, the checker therefore continues alone: it advances
 * the log clock of its store and sweeps it as a leader would, until every journal must be gone. */
#ifndef SIM_CHECKERS_RETENTION_H
#define SIM_CHECKERS_RETENTION_H

#include <stddef.h>

struct retention;
struct world;

/* Create the checker for a run. Release it with retention_free(). */
struct retention *retention_new(struct world *w);

/* Free the checker. r may be NULL. */
void retention_free(struct retention *r);

/* Apply and verify the entries that have been committed since the last call. r may be NULL. */
void retention_follow_log(struct retention *r);

/* Let the remaining journals expire, and verify when they do. r may be NULL. */
void retention_check_final(struct retention *r);

/* Return the size of the committed state in bytes, without the results that were delivered. */
size_t retention_needed_bytes(const struct retention *r);

#endif
