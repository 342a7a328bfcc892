/* Operations on struct disk_image, the durable contents of a simulated disk. */
#ifndef SIM_ENVIRONMENT_DISK_IMAGE_H
#define SIM_ENVIRONMENT_DISK_IMAGE_H

#include "sim/environment/disk.h"

/* Return a copy of bytes allocated with raft_malloc(). The caller owns it. */
void *disk_image_dup_bytes(const void *bytes, size_t len);

/* Deep-copy a single-buffer snapshot using libraft's allocator. The caller owns the copy. */
void disk_image_copy_snapshot(const struct raft_snapshot *from, struct raft_snapshot *to);

/* Remove the log entries at and after index. An index of 0 removes all entries. */
void disk_image_truncate(struct disk_image *m, raft_index index);

/* Free the image's snapshot, if it has one. */
void disk_image_drop_snapshot(struct disk_image *m);
/* Append an entry to the image's log, copying its bytes. */
void disk_image_append(struct disk_image *m, const struct disk_entry *entry);
/* Mark one part of the image as corrupt; selector chooses the log entry. Returns a static name for
 * the affected file, or NULL if nothing was corrupted. */
const char *disk_image_corrupt(struct disk_image *m, enum disk_part part, uint64_t selector);

/* Return true if any part of the image is marked corrupt. */
bool disk_image_is_corrupt(const struct disk_image *m);
/* Return the fingerprint of the whole durable log, or zeros if it is empty or unknown. */
struct log_prefix disk_image_last_prefix(const struct disk_image *m);
/* Simulate the checksum verification done at load time. On a mismatch, return false and write a
 * message that names the file to errmsg, a buffer of len bytes. */
bool disk_image_verify(const struct disk_image *m, char *errmsg, size_t len);
/* Free the image's contents and reset it to an empty disk. */
void disk_image_clear(struct disk_image *m);

/* Replace the contents of image to with a deep copy of from. */
void disk_image_copy(const struct disk_image *from, struct disk_image *to);

#endif
