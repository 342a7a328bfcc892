/* Hashes of what determines a client's lists, with which the gateway detects that they have
 * changed. Each function extends `hash`, which starts as 0. The results are the same on every node,
 * and are not cryptographic, so they must not decide on access. */
#ifndef MCP_LIST_HASH_H
#define MCP_LIST_HASH_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"

/* Return hash, extended with bytes. */
uint64_t list_hash_bytes(uint64_t hash, struct bytes_view bytes);

/* Return hash, extended with a number such as another hash. */
uint64_t list_hash_number(uint64_t hash, uint64_t number);

/* Return hash, extended with the text of a JSON value, which may be NULL. */
uint64_t list_hash_json(uint64_t hash, const json_t *value);

#endif
