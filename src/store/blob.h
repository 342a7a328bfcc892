/* Texts that the state keeps. A small one stands where it belongs, as a copy of what its command
 * carried. A large one, longer than any command carries, was written part by part (upload.c) and is
 * never copied again: whoever keeps it holds it, the state and the images that are being taken.
 * Which of the two a text is, its length alone says.
 *
 * Both count alike in digests: a large one by the sum of its parts' hashes, which is known once the
 * last part is there. */
#ifndef STORE_BLOB_H
#define STORE_BLOB_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/limits.h"

static inline bool is_large(size_t len)
{
	return len > TEXT_BYTES_MAX;
}

/* --- Large ones ------------------------------------------------------------------------ */

/* So many zero bytes, held once; NULL: no memory. A small text may come in parts, too. */
uint8_t *large_new(size_t len);
void large_hold(const uint8_t *large);
void large_release(const uint8_t *large); /* NULL is fine */

/* Of a text of len bytes: the place of a part (UPLOAD_PART_BYTES each but the last), and how many
 * there are. */
size_t large_part_len(size_t len, size_t part);
size_t large_parts(size_t len);

/* Write a part that is not there yet. */
void large_write(uint8_t *large, size_t part, const uint8_t *bytes);
/* Sum of the hashes of the parts that were written; of one part, counted anew. */
uint64_t large_hash(const uint8_t *large);
uint64_t large_part_hash(const uint8_t *large, size_t part);

/* The sum is said before the parts come (reading.h): each of them proves some of it. */
void large_claim(uint8_t *large, uint64_t sum);
void large_prove(uint8_t *large, size_t part, const uint8_t *bytes);
bool large_is_proved(const uint8_t *large);

/* --- Any ------------------------------------------------------------------------------- */

/* Bytes that a text takes behind the struct that keeps it; put it there, or hold it; let it go. */
size_t text_room(size_t len);
const uint8_t *text_keep(uint8_t *room, const uint8_t *from, size_t len);
void text_drop(const uint8_t *text, size_t len);

/* recount: from the bytes, also those of a large one. */
uint64_t text_hash(const uint8_t *text, size_t len, uint64_t seed, bool recount);

/* Sum of the hashes of a text's parts, whether it came in parts or not. */
uint64_t large_sum(const uint8_t *text, size_t len);

#endif
