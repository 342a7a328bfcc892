/* Conversion between JSON and Erlang terms. Objects correspond to maps, arrays to lists, and
 * strings to binaries. */
#ifndef ERLANG_TERM_TERM_JSON_H
#define ERLANG_TERM_TERM_JSON_H

#include <jansson.h>

struct arena;
struct term;

enum { TERM_JSON_DEPTH_MAX = 128 }; /* twice the nesting limit of a client message */

/* How term_from_json() represents JSON object keys and null as Erlang terms. */
enum term_json_style {
	TERM_JSON_ATOM_KEYS, /* keys become atoms, null becomes undefined; for trusted keys only */
	/* keys become binaries and null stays null, like json:decode/1 in OTP 27; required for
	 * untrusted input, because Erlang never frees atoms */
	TERM_JSON_BINARY_KEYS,
};

/* Convert a JSON value to an Erlang term in the arena. Returns NULL if out of memory or if nesting
 * exceeds TERM_JSON_DEPTH_MAX. */
const struct term *term_from_json(struct arena *a, const json_t *j, enum term_json_style style);

/* Convert an Erlang term to JSON, like json:encode/1. Atoms other than true, false and null become
 * strings. Returns a new reference, or NULL if t has no JSON representation, for example if it
 * contains a tuple, pid, fun, invalid UTF-8 or an integer wider than 64 bits. */
json_t *term_to_json(const struct term *t);

#endif
