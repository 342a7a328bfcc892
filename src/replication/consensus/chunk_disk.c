#include "replication/consensus/chunk_disk.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "replication/store/snapshot.h"

void chunk_name_format(const struct chunk_name *name, char ret[CHUNK_NAME_MAX])
{
	snprintf(ret, CHUNK_NAME_MAX, "chunk-%04u-%016" PRIx64 "-%016" PRIx64, name->chunk,
	         name->modified_index, name->checksum);
}

enum status chunk_name_parse(const char *text, struct chunk_name *ret)
{
	struct chunk_name name;
	char canonical[CHUNK_NAME_MAX];
	unsigned long chunk;
	char *end;

	if (strncmp(text, "chunk-", 6) != 0)
		return ST_MALFORMED;
	chunk = strtoul(text + 6, &end, 10);
	if (*end != '-' || chunk >= SNAPSHOT_CHUNKS)
		return ST_MALFORMED;
	name.chunk = (unsigned)chunk;
	name.modified_index = strtoull(end + 1, &end, 16);
	if (*end != '-')
		return ST_MALFORMED;
	name.checksum = strtoull(end + 1, &end, 16);
	/* Accept only the canonical form. */
	chunk_name_format(&name, canonical);
	if (strcmp(canonical, text) != 0)
		return ST_MALFORMED;
	*ret = name;
	return ST_OK;
}
