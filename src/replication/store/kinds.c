/* Dispatch tables that map each object kind and session part kind to its operations. */
#include <string.h>

#include <xxhash.h>

#include "replication/store/internal.h"

static const struct object_ops *const objects[OBJECT_KINDS] = {
    [OBJECT_SESSION] = &session_ops,
    [OBJECT_UPLOAD] = &upload_ops,
};

static const struct part_ops *const parts[PART_KINDS] = {
    [PART_STREAMS] = &streams_ops,
    [PART_SEQUENCE] = &sequence_ops,
};

const struct object_ops *object_ops_of(unsigned kind)
{
	return kind < OBJECT_KINDS ? objects[kind] : NULL;
}

const struct part_ops *part_ops_of(unsigned kind)
{
	return kind < PART_KINDS ? parts[kind] : NULL;
}

/* Mix an object's ID and kind into its content digest. A session's digest already includes its ID
 * and is returned unchanged. */
static uint64_t digest_with_identity(const struct object *o, uint64_t digest)
{
	uint64_t fields[4];

	if (o->kind == OBJECT_SESSION)
		return digest;
	memcpy(fields, o->id.bytes, SESSION_ID_BYTES);
	fields[2] = o->kind;
	fields[3] = digest;
	return XXH64(fields, sizeof fields, SEED_OBJECT);
}

uint64_t object_digest(const struct object *o)
{
	return digest_with_identity(o, object_ops_of(o->kind)->digest(o));
}

uint64_t object_recompute_digest(const struct object *o)
{
	return digest_with_identity(o, object_ops_of(o->kind)->recompute_digest(o));
}

void object_free(struct object *o)
{
	object_ops_of(o->kind)->free(o);
}
