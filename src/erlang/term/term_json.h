/* JSON as Erlang terms and back: objects are maps, arrays are lists, texts are binaries. */
#ifndef ERLANG_TERM_TERM_JSON_H
#define ERLANG_TERM_TERM_JSON_H

#include <jansson.h>

struct arena;
struct term;

enum { TERM_JSON_DEPTH_MAX = 128 }; /* twice what a message of a client may have */

enum term_json_style {
	TERM_JSON_OURS, /* keys are atoms, null is undefined: for texts whose keys we know */
	TERM_JSON_DATA, /* as json:decode/1 of Erlang/OTP 27: keys are binaries, null is null. A
	                   node never forgets an atom, so strangers must not choose them */
};

/* NULL: out of memory, or deeper than that. */
const struct term *term_of_json(struct arena *a, const json_t *j, enum term_json_style style);

/* As json:encode/1: atoms other than true, false and null are texts. To be released. NULL: there is
 * no JSON for it: a tuple, pid or fun, bytes that are not UTF-8, an integer beyond 64 bits. */
json_t *json_of_term(const struct term *t);

#endif
