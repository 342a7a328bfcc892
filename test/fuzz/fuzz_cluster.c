/* Fuzz the decoders for cluster messages and the identity file. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "replication/cluster/identity.h"
#include "replication/cluster/wire.h"

enum { FILE_MAX = 64 << 10 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The body of any cluster message. Allocated on the heap because of its size. */
union body {
	struct wire_heartbeat heartbeat;
	struct wire_hello hello;
	struct wire_bootstrap bootstrap;
	struct wire_join join;
	struct wire_outdated outdated;
	struct wire_roster roster;
	struct wire_removed removed;
	struct wire_membership_request membership_request;
	struct wire_endpoints ends;
	struct wire_process_exit ended;
};

static enum status decode_body(struct cursor *c, enum wire_type type, union body *ret)
{
	switch (type) {
	case WIRE_HEARTBEAT:
		return wire_get_heartbeat(c, &ret->heartbeat);
	case WIRE_HELLO:
		return wire_get_hello(c, &ret->hello);
	case WIRE_BOOTSTRAP:
		return wire_get_bootstrap(c, &ret->bootstrap);
	case WIRE_JOIN:
		return wire_get_join(c, &ret->join);
	case WIRE_OUTDATED:
		return wire_get_outdated(c, &ret->outdated);
	case WIRE_ROSTER:
		return wire_get_roster(c, &ret->roster);
	case WIRE_REMOVED:
		return wire_get_removed(c, &ret->removed);
	case WIRE_MEMBERSHIP_REQUEST:
		return wire_get_membership_request(c, &ret->membership_request);
	case WIRE_ENDPOINTS:
		return wire_get_endpoints(c, &ret->ends);
	case WIRE_PROCESS_EXIT:
		return wire_get_process_exit(c, &ret->ended);
	}
	return ST_MALFORMED;
}

static void fuzz_message(const uint8_t *data, size_t size)
{
	struct cursor c = {.at = data, .left = size};
	union body *body = malloc(sizeof *body);
	struct wire_header head;

	assert(body != NULL);
	if (wire_get_header(&c, &head) == ST_OK && decode_body(&c, head.type, body) == ST_OK) {
		/* A hello message from a newer release may have additional fields. */
		assert(c.left == 0 || head.type == WIRE_HELLO);
		assert(head.raft_id != 0);
	}
	free(body);
}

static void fuzz_identity(const uint8_t *data, size_t size)
{
	struct identity id;
	struct parse_error fault;
	struct buf b;

	if (identity_decode(data, size, &id, &fault) != ST_OK)
		return;
	buf_init(&b, FILE_MAX);
	identity_encode(&id, &b);
	assert(b.len == size);
	buf_close(&b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	fuzz_message(data, size);
	fuzz_identity(data, size);
	return 0;
}
