/* An encoding buffer that references blobs instead of copying them. This lets a snapshot capture
 * the store quickly, however large its values are, and produce the contiguous bytes incrementally
 * later. */
#ifndef REPLICATION_STORE_DRAFT_H
#define REPLICATION_STORE_DRAFT_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"

/* A range of a blob that is spliced into the output of a gather buffer when it is read. */
struct blob_slice {
	size_t offset;        /* insertion offset in the inline bytes */
	const uint8_t *blob;  /* holds a reference */
	const uint8_t *start; /* start of the range within blob */
	size_t len;           /* length of the range */
};

/* A buffer of encoded snapshot data, made of inline bytes and references to blobs. Blob contents
 * are not copied until gather_buf_read(). */
struct gather_buf {
	struct buf buf;            /* inline bytes; also records errors */
	struct blob_slice *slices; /* blob ranges in output order; owned */
	size_t n;                  /* number of slices */
	size_t cap;                /* capacity of slices */
	size_t slice_bytes;        /* total length of the slices */
};

/* Initialize an empty gather buffer. Release it with gather_buf_close(). */
void gather_buf_init(struct gather_buf *d);

/* Release a gather buffer's blob references and memory. Safe on a zeroed struct. */
void gather_buf_close(struct gather_buf *d);

/* Empty a gather buffer and release its blob references, but keep its memory for reuse. */
void gather_buf_reset(struct gather_buf *d);

/* Return the total length of a gather buffer in bytes, including the referenced blob ranges. */
size_t gather_buf_len(const struct gather_buf *d);

/* Append a stored value to d. A small value is copied; a blob is appended by reference, preceded by
 * its 8-byte hash. Errors are reported by buf_status(&d->buf). */
void gather_buf_add_value(struct gather_buf *d, const uint8_t *value, size_t len);

/* Append the len bytes at src, which must lie within blob, by acquiring a reference instead of
 * copying. Errors are reported by buf_status(&d->buf). */
void gather_buf_add_blob(struct gather_buf *d, const uint8_t *blob, const uint8_t *src, size_t len);

/* Append the content of src to d, copying its inline bytes and sharing its blobs. Errors are
 * reported by buf_status(&d->buf). */
void gather_buf_append(struct gather_buf *d, const struct gather_buf *src);

/* Read position for gather_buf_read(). Zero it to start at the beginning. */
struct gather_buf_pos {
	size_t offset;       /* total bytes read */
	size_t buf_offset;   /* inline bytes read */
	size_t slice;        /* index of the current or next blob slice */
	size_t slice_offset; /* bytes read from that slice */
};
/* Copy up to max bytes from a gather buffer to dst and advance pos. Returns the number of bytes
 * copied, or 0 at the end. */
size_t gather_buf_read(const struct gather_buf *d, struct gather_buf_pos *pos, uint8_t *dst,
                       size_t max);

#endif
