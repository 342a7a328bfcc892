/* Built-in functions of the Erlang binary module. */
#include <string.h>

#include "erlang/eval/builtins.h"
#include "erlang/eval/limits.h"

BUILTIN(binary_copy)
{
	const struct term *result;
	struct term_bytes part;
	uint8_t *bytes;
	size_t len;
	int64_t n;

	if (term_type(args[0]) != TERM_BINARY || !get_small_int(args[1], &n) || n < 0)
		return badarg(m);
	part = term_binary_bytes(args[0]);
	if (part.tail_bits != 8)
		return badarg(m);
	if (part.len > 0 && (uint64_t)n > EVAL_BINARY_MAX / part.len)
		return machine_raise_limit(m, "a binary is too large");
	len = part.len * (size_t)n;
	if (!machine_charge(m, len / 256))
		return NULL;
	result = term_binary_new(m->arena, len, &bytes);
	for (size_t at = 0; result != NULL && at < len; at += part.len)
		memcpy(bytes + at, part.base, part.len);
	return result;
}

const struct builtin builtins_binary[] = {{"copy", 2, binary_copy}, {NULL, 0, NULL}};
