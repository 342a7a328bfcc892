#include "erlang/eval/builtins.h"

#include <string.h>

#include "lib/base/array.h"

static const struct {
	const char *module;
	const struct builtin *functions;
} tables[] = {
    {"erlang", builtins_guards}, {"erlang", builtins_erlang}, {"binary", builtins_binary},
    {"io", builtins_io},         {"lists", builtins_lists},   {"maps", builtins_maps},
};

const struct builtin *builtin_find(const char *module, const char *function, size_t arity)
{
	for (size_t i = 0; i < ARRAY_LEN(tables); i++) {
		if (strcmp(tables[i].module, module) != 0)
			continue;
		for (const struct builtin *b = tables[i].functions; b->name != NULL; b++) {
			if (b->arity == arity && strcmp(b->name, function) == 0)
				return b;
		}
	}
	return NULL;
}

bool builtin_is_guard_bif(const char *function, size_t arity)
{
	for (const struct builtin *b = builtins_guards; b->name != NULL; b++) {
		if (b->arity == arity && strcmp(b->name, function) == 0)
			return true;
	}
	return false;
}
