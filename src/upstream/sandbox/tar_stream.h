/* Follows a tar archive as it passes, to tell whether it is complete, and to give its members modes
 * that every tar can restore. Performs no I/O, and does not look at names.
 *
 * BusyBox's tar cannot fill a directory that lacks write permission, and the systemd unit forbids
 * the set-user-ID and set-group-ID bits. The format is in POSIX, pax(1), "ustar Interchange
 * Format". */
#ifndef UPSTREAM_SANDBOX_TAR_STREAM_H
#define UPSTREAM_SANDBOX_TAR_STREAM_H

#include <stdint.h>

enum { TAR_BLOCK_BYTES = 512, TAR_END_BYTES = 2 * TAR_BLOCK_BYTES /* of zeros */ };

/* It starts zeroed. */
struct tar_stream {
	uint64_t n_members;
	uint64_t bytes;       /* without the marker at the end, and what follows it */
	uint64_t data_blocks; /* that remain of the current member */
	bool has_ended;       /* the marker at the end has been seen */
};

/* Pass the next block, which may be changed. Returns false if the archive is malformed, or has a
 * member of 8 GiB or more. */
bool tar_stream_pass(struct tar_stream *stream, uint8_t block[TAR_BLOCK_BYTES]);

#endif
