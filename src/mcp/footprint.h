/* The memory that JSON values occupy. A decoded tree can be 80 times as large as its text, so a
 * limit on the text does not protect the node. */
#ifndef MCP_FOOTPRINT_H
#define MCP_FOOTPRINT_H

#include <stddef.h>

#include "lib/base/json.h"
#include "mcp/payload.h"

/* Heap bytes that Jansson 2.14 needs on 64-bit glibc, without the contents of strings and keys. */
enum { COST_OBJECT = 240, COST_ARRAY = 144, COST_STRING = 96, COST_NUMBER = 48, COST_MEMBER = 80 };

/* Return the heap bytes of a borrowed value and of everything in it, or 0 for NULL. This takes time
 * linear in the number of decoded values. */
size_t footprint_of(json_t *value);

/* Return a new opaque copy (mcp/payload.h) of a borrowed value, which occupies little more than its
 * text. payload_expand() restores it. Returns NULL if value is NULL. */
json_t *footprint_compact(const json_t *value);

/* Like payload_expand(), for a value that is kept decoded and has no reason to be complex, such as
 * a handshake. Returns NULL if its tree needs more than 1 MiB, not counting strings. */
json_t *footprint_expand_small(json_t *value, unsigned levels);

/* Like payload_decode(), for a client's arguments that are decoded in order to check them. A value
 * costs far more to decode than to forward, so their tree may need only 2 MiB: about 40,000
 * integers, or 20,000 short decimals or strings of any length. reason is a message for the client.
 */
json_t *footprint_decode_arguments(const json_t *arguments, char reason[PAYLOAD_REASON_MAX]);

#endif
