/* Encoded bytes in which large texts are not copied yet: each leaves a gap, and is held. So the
 * state at one moment is written down in little time, however large it is, and becomes a run of
 * bytes later, a little at a time. */
#ifndef STORE_DRAFT_H
#define STORE_DRAFT_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

struct gap {
	size_t at;            /* in text: it is filled in front of this byte */
	const uint8_t *large; /* held */
	const uint8_t *from;  /* in it */
	size_t len;           /* from there */
};

struct draft {
	struct buf text;  /* everything else; tells of failures */
	struct gap *gaps; /* in order; owned */
	size_t n;         /* of them */
	size_t cap;       /* allocated */
	size_t gap_bytes; /* that fill them */
};

void draft_init(struct draft *d);
void draft_close(struct draft *d); /* works on a zeroed one */
void draft_reset(struct draft *d); /* keeps the memory */

/* Bytes that it becomes. */
size_t draft_len(const struct draft *d);

/* Append a text of the state, a large one behind its sum (8); bytes of a large one; another draft.
 */
void draft_text(struct draft *d, const uint8_t *text, size_t len);
void draft_large(struct draft *d, const uint8_t *large, const uint8_t *from, size_t len);
void draft_append(struct draft *d, const struct draft *from);

/* How far it has become bytes; zeroed: at the start. */
struct draft_place {
	size_t done; /* bytes */
	size_t text; /* of text */
	size_t gap;  /* which one is next, */
	size_t in;   /* ... and how much of it is filled */
};
/* The next bytes of it, max at most. Returns how many; 0: that was all. */
size_t draft_read(const struct draft *d, struct draft_place *place, uint8_t *to, size_t max);

#endif
