/* A text that is too long for one command, on its way: it comes in parts, each a command of its
 * own, and nobody sees anything of it until another command takes it as its text.
 *
 *   parts, in any order, again or not ──all there──► taken by the command that names it: gone
 *     └──────────none for UPLOAD_IDLE_MS, or dropped──────────────────────────────────► gone
 *
 * An object with a random id of its own; who knows the id may go on with it. Its whole
 * length counts from the first part on. See part.h. */
#ifndef STORE_UPLOAD_H
#define STORE_UPLOAD_H

#include "store/limits.h"
#include "store/part.h"

struct upload;

struct upload_view {
	struct session_id id;
	int64_t active_ms; /* when the last part came, in the log's time */
	size_t len;        /* of the whole text */
	size_t missing;    /* parts */
};

/* Make one without parts, for a text of 1 to VALUE_BYTES_MAX bytes. ST_NOMEM. */
CHECKED enum status upload_new(const struct session_id *id, size_t len, struct upload **ret);
struct object *upload_object(struct upload *u);
struct upload *upload_of(struct object *o);
void upload_view(const struct upload *u, struct upload_view *ret);

/* A part came. One that is there already says only that its writer lives. */
void upload_write(struct upload *u, size_t part, const uint8_t *bytes, int64_t now_ms,
                  uint64_t revision);

/* The whole text, for text_keep(); and the sum of its hashes. No part is missing. */
struct bytes_view upload_text(const struct upload *u);
uint64_t upload_sum(const struct upload *u);

#endif
