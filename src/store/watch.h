/* The change feed: who asked for a session hears when a command
 * changed it, made it or ended it. Not replicated: each node tells those who asked there.
 *
 * Commands only note what changed; watches_tell() makes the calls once the turn's commands are
 * applied, one for each object however often it changed. A command that finds nobody watching
 * costs one comparison. */
#ifndef STORE_WATCH_H
#define STORE_WATCH_H

#include <stdbool.h>
#include <stddef.h>

#include "base/queue.h"
#include "base/status.h"
#include "store/store.h"

enum { WATCH_BUCKETS = 8192 }; /* some 10,000 streams at a node, one each */

/* Embedded in whoever watches; zeroed, then id and tell set. */
struct watch {
	struct session_id id;
	/* Something happened to the object. May watch and unwatch; must not change the store. */
	void (*tell)(struct watch *w);
	struct queue bucket;
	struct queue changed; /* in the list of those to tell, or alone */
	bool active;
};

struct watches;

CHECKED enum status watches_new(struct watches **ret);
void watches_free(struct watches *w); /* nobody may watch any more */

void watches_add(struct watches *w, struct watch *watch);
/* Call him with the others, as if his object had changed. */
void watches_call(struct watches *w, struct watch *watch);
/* No effect on who does not watch. */
void watches_remove(struct watches *w, struct watch *watch);

/* The object with this id changed; NULL: all did, for the state was replaced. w may be NULL. */
void watches_note(struct watches *w, const struct session_id *id);
/* Call those whose object was noted since then, the oldest first and at most so many. */
void watches_tell(struct watches *w, unsigned max);
bool watches_waiting(const struct watches *w); /* somebody has to be told */

#endif
