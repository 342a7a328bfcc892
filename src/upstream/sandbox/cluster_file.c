#include "upstream/sandbox/cluster_file.h"

#include <poll.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/fnv.h"

enum { READ_ATTEMPTS = 100 }; /* one per millisecond */

/* One byte for each port follows this in the file. It is 1 if the port is reserved. */
struct contents {
	uint64_t checksum; /* detects a read that overlaps a write */
	struct network_cluster cluster;
};

static uint64_t checksum(const struct network_cluster *cluster)
{
	return fnv64(FNV64_BASIS, cluster, sizeof *cluster);
}

int cluster_file_create(void)
{
	return memfd_create("erlmcp-cluster", MFD_CLOEXEC);
}

void cluster_file_write(int fd, const struct network_cluster *cluster)
{
	struct contents contents = {.cluster = *cluster};

	contents.checksum = checksum(&contents.cluster);
	(void)!pwrite(fd, &contents, sizeof contents, 0);
}

bool cluster_file_read(int fd, struct network_cluster *ret)
{
	struct contents contents;

	for (int attempt = 0; attempt < READ_ATTEMPTS; attempt++) {
		if (pread(fd, &contents, sizeof contents, 0) == (ssize_t)sizeof contents &&
		    contents.checksum == checksum(&contents.cluster)) {
			*ret = contents.cluster;
			return true;
		}
		(void)poll(NULL, 0, 1);
	}
	return false;
}

void cluster_file_reserve_port(int fd, uint16_t port)
{
	(void)!pwrite(fd, &(uint8_t){1}, 1, (off_t)sizeof(struct contents) + port);
}

bool cluster_file_is_reserved(int fd, uint16_t port)
{
	uint8_t reserved = 0;

	return pread(fd, &reserved, 1, (off_t)sizeof(struct contents) + port) == 1 && reserved != 0;
}
