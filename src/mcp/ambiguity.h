/* Rejects arguments that an upstream could read differently from the policy that checks them.
 *
 * The gateway forwards arguments as the client wrote them, so a decision about them holds only if
 * every JSON decoder finds the same values. The enclosing params and the Mcp-Param headers need no
 * check, because the gateway builds them itself (mcp/params.h, mcp/headers.h).
 *
 * Encoding the arguments again would remove duplicate keys, but would not stop a decoder from
 * reading "Repo" as "repo". The price is that some harmless calls are denied, such as one with a
 * 64-bit integer in an unconstrained argument. */
#ifndef MCP_AMBIGUITY_H
#define MCP_AMBIGUITY_H

#include "lib/base/json.h"

/* Size of an error message buffer, including the NUL. */
enum { AMBIGUITY_REASON_MAX = 512 };

/* Decode the "arguments" of a request, which may be opaque (mcp/payload.h), into ordinary values.
 * NULL and JSON null become an empty object. Returns a new reference, or NULL with a message for
 * the client in reason if the value is not an object, exceeds the limits of
 * footprint_decode_arguments(), has over 256 KiB of keys, or has any of these at any depth (compare
 * RFC 7493, 2):
 *
 * - keys of one object that are equal, or differ only in case
 * - the key "__proto__"
 * - a NUL or an unpaired surrogate, in a key or a string
 * - a number beyond +-(2^53 - 1), or with digits that a double loses */
json_t *ambiguity_decode(const json_t *arguments, char reason[AMBIGUITY_REASON_MAX]);

/* Check that no key in the result of ambiguity_decode() is another spelling of a property that a
 * JSON Schema names for the same object: one that differs only in case, '_' or '-'. A policy about
 * "dry_run" would overlook "DryRun", which some decoders accept for it. schema may be NULL or
 * invalid. Returns false with a message in reason, also if the check would take too long. */
bool ambiguity_check_names(json_t *arguments, json_t *schema, char reason[AMBIGUITY_REASON_MAX]);

#endif
