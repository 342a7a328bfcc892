/* Preallocation of Raft log segment files. See segment.c for the rationale. */
#ifndef REPLICATION_CONSENSUS_SEGMENT_H
#define REPLICATION_CONSENSUS_SEGMENT_H

#include <sys/types.h>

/* Replacement for posix_fallocate() in the whole process, including libraft. It also zero-fills
 * open Raft log segments, which speeds up later synchronous writes. Returns 0 or an errno value. */
int segment_allocate(int fd, off_t offset, off_t len) __asm__("posix_fallocate");

/* Replacement for posix_fallocate64() in the whole process, for libraft builds with large file
 * support. Preallocates the range and zero-fills it if fd is an open Raft log segment. Returns 0 or
 * an errno value. */
int segment_allocate_large(int fd, off_t offset, off_t len) __asm__("posix_fallocate64");

/* Account for a command of len bytes in the log. The next open segment is not zero-filled if the
 * commands since the previous one were mostly large. Thread-safe. */
void segment_count_command(size_t len);

/* Return true if fd refers to an open (not yet finalized) Raft log segment, that is, a file named
 * "open-*". */
bool segment_is_open(int fd);

/* Return true if dir contains a Raft log segment with the given file name. */
bool segment_exists(const char *dir, const char *name);

#endif
