/* Keeps this node's disk and the table of homes (home_table.h) in agreement.
 *
 * The node lists its disk when it starts and every few minutes, and hears of new files from its
 * instances. Whenever that list or the table has changed, it applies home_rules.h to each of its
 * homes and packs, and to each row that names it. Every step can be repeated, so one that fails or
 * loses a race is simply decided again. HTTP thread only. */
#ifndef GATEWAY_PLACEMENT_HOME_REPORT_H
#define GATEWAY_PLACEMENT_HOME_REPORT_H

#include <stddef.h>
#include <stdint.h>

#include "gateway/placement/home_row.h"
#include "lib/base/json.h"
#include "lib/base/queue.h"

struct gateway;
struct home_report;
struct home_table;
struct provider;
struct uv_loop_s;

/* Return the report of a gateway that is open. */
struct home_report *home_report_of(const struct gateway *gw);

/* Return whether the disk has been listed, and everything on it has been offered to the table. */
bool home_report_is_complete(const struct home_report *report);
/* List the disk again. The report is not complete until that has been done. */
void home_report_refresh(struct home_report *report);
/* Decide on all homes again, because a user has been removed. */
void home_report_recheck(struct home_report *report);

/* Return the entry on this disk that is the unpacked original of row, or NULL. It is still renamed
 * if nobody has needed it since it became the original. Valid until the loop continues. */
const struct home_entry *home_report_find_original(const struct home_report *report,
                                                   const struct home_row *row);

/* Return the next of this disk's entries that have files, or NULL. *position starts at 0. They are
 * those of present users and of "cluster" servers; one from 0.10.0 may lack its server. The entry
 * is valid until the loop continues. */
const struct home_entry *home_report_next(const struct home_report *report, size_t *position);

/* Return whether an entry from 0.10.0 is set aside although it was larger than the original. */
bool home_report_hides_larger(const struct home_report *report, const struct home_entry *entry);

/* --- For instances --------------------------------------------------------------------------- */

/* An instance's interest in a home. Zero it and set its name. */
struct home_use {
	struct queue link; /* private */
	struct home_name name;
	char id[HOME_ENTRY_ID_SIZE]; /* set by home_report_probe() */
	bool is_attached;            /* a process may run in the home, so it cannot be changed */
	unsigned writes;             /* its calls that may be writing files that nobody has seen */
	/* See struct home_facts. */
	bool is_wanted;
	bool is_unwarned;
};

/* What must happen before a call can run in a home. */
enum home_wait {
	HOME_WAIT_NONE,
	HOME_WAIT_ATTACHED, /* a write, during which an instance may stay attached */
	HOME_WAIT_DETACHED, /* work on the home, which begins once no instance is attached */
};

/* Let the report see use->is_attached and use->writes, until it is removed. use is borrowed. */
void home_report_add_use(struct home_report *report, struct home_use *use);
void home_report_remove_use(struct home_report *report, struct home_use *use);

/* Look at the home that the principal's instances of provider have on this node, and which use
 * names. Returns false if the disk fails or does not respond. */
CHECKED bool home_report_probe(struct home_report *report, const struct provider *provider,
                               const char *principal, struct home_use *use);
/* Return the rank of that home when it was last seen, or 0 if it has no files. */
int64_t home_report_find_rank(const struct home_report *report, const struct home_name *name);

/* Start the next step for the home, if there is one and it can start. Call this again until it
 * returns HOME_WAIT_NONE, which it also does for a while after a step has failed, unless the
 * home is deleted or withheld. */
enum home_wait home_report_advance(struct home_report *report, const struct home_use *use);
/* Return whether the report is ready, and has nothing to write about the home. */
bool home_report_is_settled(const struct home_report *report, const struct home_use *use);
/* Return whether any use of the home has writes. */
bool home_report_has_writes(struct home_report *report, const struct home_name *name);
/* Return whether the home's row is being written. */
bool home_report_is_writing(const struct home_report *report, const struct home_name *name);
/* Return whether the report cannot take steps yet, but soon will. */
bool home_report_is_starting(const struct home_report *report);

/* --- Lifecycle ------------------------------------------------------------------------------- */

/* Create the report, and its table. Call it while the gateway opens. */
struct home_report *home_report_new(struct gateway *gw, struct uv_loop_s *loop);
/* Return that table, borrowed. */
struct home_table *home_report_table(const struct home_report *report);
/* Do what is due. It does nothing until a server has a sandbox. Call it on every tick. */
void home_report_tick(struct home_report *report);
/* Return whether entries or packs from 0.10.0 await home_report_offer_principals(). They name their
 * server only in their ID, which is a digest of that and of the principal. */
bool home_report_needs_principals(const struct home_report *report);
/* Try the keys of this object, which the report takes over. The homes of other principals are
 * recognized when they are next used. */
void home_report_offer_principals(struct home_report *report, json_t *principals);
/* Stop using the disk, while the gateway closes. */
void home_report_close(struct home_report *report);
/* Free the report, after the HTTP thread has ended. */
void home_report_free(struct home_report *report);

#endif
