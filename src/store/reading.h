/* Reading a chunk of an image. Its large texts are made at once, but get their bytes later, a
 * little at a time: until then the chunk's bytes must stay, and nobody may look at the texts. */
#ifndef STORE_READING_H
#define STORE_READING_H

#include "base/cursor.h"

/* A part of a text whose bytes are to come. */
struct reading_part {
	uint8_t *large; /* held */
	size_t part;
	const uint8_t *from;
};

struct reading {
	uint64_t index;             /* of the image: no revision in it may be newer */
	struct reading_part *parts; /* owned */
	size_t n;                   /* of them */
	size_t cap;                 /* allocated */
	size_t done;                /* have their bytes */
};

/* Forget what is to come. Works on a zeroed one. */
void reading_close(struct reading *r);

/* These are the bytes of a part. ST_NOMEM. */
CHECKED enum status reading_add(struct reading *r, uint8_t *large, size_t part,
                                const uint8_t *from);

/* Read a text of len bytes, max at most: ready for text_keep(), and then to be dropped.
 * ST_MALFORMED, ST_NOMEM. */
CHECKED enum status reading_text(struct reading *r, struct cursor *c, size_t len, size_t max,
                                 const uint8_t **ret);

/* Copy about so many bytes. ST_BUSY: there is more; ST_MALFORMED: a text has not the sum that was
 * said of it. */
CHECKED enum status reading_step(struct reading *r, size_t bytes);

#endif
