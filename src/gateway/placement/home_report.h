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

struct gateway;
struct home_report;

/* Return the report of a gateway that is open. */
struct home_report *home_report_of(const struct gateway *gw);

/* Return whether the disk has been listed, and everything on it has been offered to the table. */
bool home_report_is_complete(const struct home_report *report);

/* Return the entry on this disk that is the unpacked original of row and is under the name at which
 * servers use it, or NULL. Only that entry may be packed. Valid until the loop continues. */
const struct home_entry *home_report_find_original(const struct home_report *report,
                                                   const struct home_row *row);

/* Return the next of this disk's entries that have files, or NULL. *position starts at 0. They are
 * those of present users and of "cluster" servers; one from 0.10.0 may lack its server. The entry
 * is valid until the loop continues. */
const struct home_entry *home_report_next(const struct home_report *report, size_t *position);

/* Return whether an entry from 0.10.0 is set aside although it was larger than the original. */
bool home_report_hides_larger(const struct home_report *report, const struct home_entry *entry);

#endif
