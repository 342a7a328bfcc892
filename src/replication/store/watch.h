/* Local notifications when a session is created, changed or deleted. Watches are not replicated.
 *
 * Commands only mark the watches. watch_table_dispatch() runs the callbacks after a batch of
 * commands has been applied, once per session however often it changed. */
#ifndef REPLICATION_STORE_WATCH_H
#define REPLICATION_STORE_WATCH_H

#include <stddef.h>

#include "lib/base/queue.h"
#include "lib/base/status.h"
#include "replication/store/store.h"

/* Hash buckets in a watch table; sized for about 10,000 streams per node, with one watch each. */
enum { WATCH_BUCKETS = 8192 };

/* Subscription to changes of one store object. Embed it in the subscriber, zero it, and set id and
 * on_change before calling watch_table_add(). */
struct watch {
	struct session_id id;
	/* Called after the object changes. May add and remove watches, but must not modify the
	 * store. */
	void (*on_change)(struct watch *w);
	struct queue bucket_link;
	struct queue pending_link; /* link in the pending list; self-linked if not pending */
	bool active;
};

struct watch_table;

/* Create an empty table of watches on store objects. Returns ST_OK or ST_NOMEM. Free it with
 * watch_table_free(). */
CHECKED enum status watch_table_new(struct watch_table **ret);

/* Free a watch table, which must be empty. Accepts NULL. */
void watch_table_free(struct watch_table *w);

/* Register an inactive watch for the store object watch->id. The caller owns the watch and must
 * keep it valid until watch_table_remove(). */
void watch_table_add(struct watch_table *w, struct watch *watch);
/* Queue a registered watch for watch_table_dispatch(), as if its object had changed. */
void watch_table_trigger(struct watch_table *w, struct watch *watch);
/* Unregister a watch and discard its pending notification. Does nothing if it is not registered. */
void watch_table_remove(struct watch_table *w, struct watch *watch);

/* Mark the watches on the store object with this ID as pending. A NULL id marks all watches, for
 * use after the whole state is replaced. Does nothing if w is NULL. */
void watch_table_mark_changed(struct watch_table *w, const struct session_id *id);
/* Run the on_change callbacks of up to max pending watches, oldest first. */
void watch_table_dispatch(struct watch_table *w, unsigned max);

/* Return whether any watch is waiting for watch_table_dispatch(). */
bool watch_table_has_pending(const struct watch_table *w);

#endif
