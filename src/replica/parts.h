/* Sending a text that is too long for one command: its parts go ahead (store/upload.h), a few at
 * a time, so that it delays nobody. */
#ifndef REPLICA_PARTS_H
#define REPLICA_PARTS_H

#include "base/status.h"
#include "store/command.h"

struct parts;
struct state;

enum { PARTS_AHEAD = 8 }; /* under way: half a megabyte, less than a link buffers */

/* Copies the text. ST_NOMEM. */
CHECKED enum status parts_new(const struct session_id *upload, struct bytes_view text,
                              struct parts **ret);
const struct session_id *parts_upload(const struct parts *p);

/* Send them all. done() comes once, not from within this call unless it fails: ST_OK with the first
 * result that was not RESULT_OK, if there was one; else the status of a part that did not arrive. p
 * is freed before. */
typedef void (*parts_done_cb)(void *arg, enum status st, enum store_result result);
void parts_send(struct parts *p, struct state *s, parts_done_cb done, void *arg);
void parts_free(struct parts *p);

#endif
