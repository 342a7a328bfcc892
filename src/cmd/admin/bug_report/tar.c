#include "cmd/admin/bug_report/tar.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

enum { BLOCK_BYTES = 512 };

struct tar_header {
	char name[100];
	char mode[8];
	char uid[8];
	char gid[8];
	char size[12];
	char mtime[12];
	char checksum[8];
	char type;
	char link[100];
	char magic[6];
	char version[2];
	char owner_and_device[80];
	char prefix[155];
	char padding[12];
};

static const char zeros[2 * BLOCK_BYTES];

void tar_add_file(struct buf *archive, const char *directory, const char *name, const char *text)
{
	struct tar_header header = {.mode = "0000600",
	                            .uid = "0000000",
	                            .gid = "0000000",
	                            .type = '0',
	                            .magic = "ustar",
	                            .version = {'0', '0'}};
	const size_t len = strlen(text);
	unsigned sum = 0;

	(void)snprintf(header.prefix, sizeof header.prefix, "%s", directory);
	(void)snprintf(header.name, sizeof header.name, "%s", name);
	(void)snprintf(header.size, sizeof header.size, "%011o", (unsigned)len);
	(void)snprintf(header.mtime, sizeof header.mtime, "%011o", (unsigned)time(NULL));
	memset(header.checksum, ' ', sizeof header.checksum);
	for (size_t i = 0; i < sizeof header; i++)
		sum += ((const uint8_t *)&header)[i];
	(void)snprintf(header.checksum, sizeof header.checksum, "%06o", sum & 0777777);
	buf_bytes(archive, &header, sizeof header);
	buf_bytes(archive, text, len);
	buf_bytes(archive, zeros, (BLOCK_BYTES - len % BLOCK_BYTES) % BLOCK_BYTES);
}

void tar_finish(struct buf *archive)
{
	buf_bytes(archive, zeros, sizeof zeros);
}
