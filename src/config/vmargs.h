/* Tokenizer for vm.args. Splits the file into words as Erlang's erlexec does, and groups them into
 * flags and values without interpreting them.
 *
 * Whitespace separates words. Outside quotes, # (or ##) starts a comment and a backslash escapes
 * one character. Both "..." and '...' quote text. A word that begins with - or + is a flag, unless
 * it is a number such as -1. The words up to the next flag are its values. Everything after -extra
 * is a value. */
#ifndef CONFIG_VMARGS_H
#define CONFIG_VMARGS_H

#include <stddef.h>

#include "lib/base/arena.h"
#include "lib/base/status.h"

/* One word of a vm.args file and its position. */
struct vmargs_word {
	const char *text; /* NUL-terminated; allocated in the arena */
	unsigned line;    /* 1-based line on which the word starts */
	unsigned column;  /* 1-based, in bytes */
	bool is_flag;     /* the word is a flag: unquoted, begins with - or + */
};

/* The words of a vm.args file, in order. */
struct vmargs {
	struct vmargs_word *words; /* allocated in the arena */
	size_t n;
};

/* Position and description of a vm.args parse error. */
struct vmargs_error {
	unsigned line;
	unsigned column;
	const char *message; /* static string with the cause and the fix */
};

/* Split the contents of a vm.args file into words, allocated in arena a. On failure, fills *error
 * and returns ST_MALFORMED (unclosed quote, NUL byte, or a value before the first flag), ST_LIMIT
 * (too many words) or ST_NOMEM. */
CHECKED enum status vmargs_parse(struct arena *a, const char *text, size_t len, struct vmargs *ret,
                                 struct vmargs_error *error);

/* Return the index of the next flag after the flag at index i, or v->n if there is none. */
size_t vmargs_next_flag(const struct vmargs *v, size_t i);

#endif
