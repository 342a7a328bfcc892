/* An encoding buffer that references blobs instead of copying them. This lets a snapshot capture
 * the store quickly, however large its values are, and produce the contiguous bytes incrementally
 * later. */
#ifndef STORE_DRAFT_H
#define STORE_DRAFT_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

/* A range of a blob that is spliced into the output of a gather buffer when it is read. */
struct gap {
	size_t at;            /* insertion offset in the inline bytes */
	const uint8_t *large; /* holds a reference */
	const uint8_t *from;  /* start of the range within blob */
	size_t len;           /* length of the range */
};

/* A buffer of encoded snapshot data, made of inline bytes and references to blobs. Blob contents
 * are not copied until gather_buf_read(). */
struct draft {
	struct buf text;  /* inline bytes; also records errors */
	struct gap *gaps; /* blob ranges in output order; owned */
	size_t n;         /* number of slices */
	size_t cap;       /* capacity of slices */
	size_t gap_bytes; /* total length of the slices */
};

/* Initialize an empty gather buffer. Release it with gather_buf_close(). */
void draft_init(struct draft *d);

/* Release a gather buffer's blob references and memory. Safe on a zeroed struct. */
void draft_close(struct draft *d);

/* Empty a gather buffer and release its blob references, but keep its memory for reuse. */
void draft_reset(struct draft *d);

/* Return the total length of a gather buffer in bytes, including the referenced blob ranges. */
size_t draft_len(const struct draft *d);

/* Append a stored value to d. A small value is copied; a blob is appended by reference, preceded by
 * its 8-byte hash. Errors are reported by buf_status(&d->buf). */
void draft_text(struct draft *d, const uint8_t *text, size_t len);

/* Append the len bytes at src, which must lie within blob, by acquiring a reference instead of
 * copying. Errors are reported by buf_status(&d->buf). */
void draft_large(struct draft *d, const uint8_t *large, const uint8_t *from, size_t len);

/* Append the content of src to d, copying its inline bytes and sharing its blobs. Errors are
 * reported by buf_status(&d->buf). */
void draft_append(struct draft *d, const struct draft *from);

/* Read position for gather_buf_read(). Zero it to start at the beginning. */
struct draft_place {
	size_t done; /* total bytes read */
	size_t text; /* inline bytes read */
	size_t gap;  /* index of the current or next blob slice */
	size_t in;   /* bytes read from that slice */
};
/* Copy up to max bytes from a gather buffer to dst and advance pos. Returns the number of bytes
 * copied, or 0 at the end. */
size_t draft_read(const struct draft *d, struct draft_place *place, uint8_t *to, size_t max);

#endif
