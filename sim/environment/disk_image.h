/* Operations on struct disk_image, the durable contents of a simulated disk. */
#ifndef SIM_ENVIRONMENT_DISK_IMAGE_H
#define SIM_ENVIRONMENT_DISK_IMAGE_H

#include "sim/environment/disk.h"

/* Return a copy of bytes allocated with raft_malloc(). The caller owns it. */
void *image_bytes(const void *bytes, size_t len);

/* Deep-copy a single-buffer snapshot using libraft's allocator. The caller owns the copy. */
void image_copy_snapshot(const struct raft_snapshot *from, struct raft_snapshot *to);

/* Remove the log entries at and after index. An index of 0 removes all entries. */
void image_cut(struct disk_image *m, raft_index index);

/* Free the image's snapshot, if it has one. */
void image_drop_snapshot(struct disk_image *m);
/* Append an entry to the image's log, copying its bytes. */
void image_add(struct disk_image *m, const struct disk_entry *entry);
/* Mark one part of the image as corrupt; selector chooses the log entry. Returns a static name for
 * the affected file, or NULL if nothing was corrupted. */
const char *image_rot(struct disk_image *m, enum disk_part part, uint64_t where);

/* Return true if any part of the image is marked corrupt. */
bool image_rotten(const struct disk_image *m);
/* Return the fingerprint of the whole durable log, or zeros if it is empty or unknown. */
struct disk_mark image_last(const struct disk_image *m);
/* Simulate the checksum verification done at load time. On a mismatch, return false and write a
 * message that names the file to errmsg, a buffer of len bytes. */
bool image_sound(const struct disk_image *m, char *why, size_t len);
/* Free the image's contents and reset it to an empty disk. */
void image_close(struct disk_image *m);

/* Replace the contents of image to with a deep copy of from. */
void image_copy(const struct disk_image *from, struct disk_image *to);

#endif
