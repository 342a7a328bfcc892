/* Notes for operators about an upstream's list: what the gateway changed in it, and what clients
 * may reject. A collection of notes is a JSON object that starts empty. Entries with the same note
 * are reported together, and the size of a collection is bounded. */
#ifndef UPSTREAM_CATALOG_LIST_NOTES_H
#define UPSTREAM_CATALOG_LIST_NOTES_H

#include "lib/base/buf.h"
#include "lib/base/json.h"

/* Record a note about the named entry. is_defect is true if the upstream is at fault. Does nothing
 * if notes is NULL. */
PRINTF(4, 5)
void list_notes_add(json_t *notes, const char *name, bool is_defect, const char *format, ...);

/* Append the members that differ between two borrowed definitions to ret, as in "removed title,
 * added inputSchema.type". Values are never quoted. Returns whether there is a difference. */
bool list_notes_describe_difference(json_t *before, json_t *after, struct buf *ret);

/* Add a member {TEXT: is_defect} to the object lines for each note. list is the name of the list,
 * such as "tools". notes may be NULL. The texts are not redacted. */
void list_notes_format(json_t *notes, const char *list, json_t *lines);

#endif
