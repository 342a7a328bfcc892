/* A chunk of the state as bytes, and back: what images are made of. */
#ifndef STORE_CHUNK_H
#define STORE_CHUNK_H

#include "store/internal.h"

/* An empty bucket has no chunk. Nothing in it counts 0, and nothing else does. */
bool chunk_is_empty(const struct store *s, unsigned chunk);

/* Append the chunk to d, whose text tells of failures. */
void chunk_encode(const struct store *s, unsigned chunk, struct draft *d);

/* Of a bucket's chunk: one object. */
void object_encode(const struct object *o, struct draft *d);

/* Read all of c into a store that has nothing of this chunk yet, and whose index is that of the
 * image; large texts get their bytes by reading_step(). After a failure, of that as well, some of
 * it may be there: chunk_forget(). */
CHECKED enum status chunk_decode(struct store *s, unsigned chunk, struct cursor *c,
                                 struct reading *r);
void chunk_forget(struct store *s, unsigned chunk);

#endif
