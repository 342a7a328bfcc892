#include "mcp/list_hash.h"

#include <xxhash.h>

#include "mcp/payload.h"

uint64_t list_hash_bytes(uint64_t hash, struct bytes_view bytes)
{
	return XXH64(bytes.at, bytes.len, hash);
}

uint64_t list_hash_number(uint64_t hash, uint64_t number)
{
	return XXH64(&number, sizeof number, hash);
}

uint64_t list_hash_json(uint64_t hash, const json_t *value)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (value != NULL)
		payload_write(&text, value);
	return list_hash_bytes(hash, buf_view(&text));
}
