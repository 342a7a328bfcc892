/* Measures what a group of processes holds through its descriptors, by reading proc(5).
 *
 * A process can make these reads wait, so they must not run on an event loop. */
#ifndef LIB_OS_DESCRIPTOR_SCAN_H
#define LIB_OS_DESCRIPTOR_SCAN_H

#include <stdint.h>

/* The descriptors of one process. A socket, pipe or memory file that several processes of a scan
 * share counts for the first. */
struct descriptor_usage {
	uint64_t descriptors;
	uint64_t sockets;
	uint64_t pipes;
	uint64_t epoll_watches;
	/* Bytes in memfd_create(2) and shm_open(3) files, whose pages are in no resident set unless
	 * they are mapped. */
	uint64_t file_memory;
	bool denied; /* the process is not dumpable, so nothing could be counted */
};

/* A scan of several processes. It stops once it has counted more than one of the two limits, which
 * the caller sets. The other fields start as zero. */
struct descriptor_scan {
	uint64_t descriptors_max;
	uint64_t epoll_watches_max;
	uint64_t descriptors; /* private, as are the rest */
	uint64_t epoll_watches;
	void *inodes;
};

/* Return the usage of the process or thread whose directory in /proc is open as proc_fd. What
 * cannot be read counts as zero. */
struct descriptor_usage descriptor_scan_add(struct descriptor_scan *scan, int proc_fd);
/* Free the memory of a scan. */
void descriptor_scan_close(struct descriptor_scan *scan);

#endif
