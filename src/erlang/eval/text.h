/* Conversion of Erlang chardata and iolists: character lists, binaries and nested lists of both. */
#ifndef ERLANG_EVAL_TEXT_H
#define ERLANG_EVAL_TEXT_H

#include "erlang/eval/machine.h"

/* A growable array of Unicode code points. */
struct chars {
	uint32_t *data; /* allocated from the interpreter's arena */
	size_t n;
	size_t cap;
};

/* How the bytes of an Erlang binary are decoded into characters. */
enum text_encoding { TEXT_LATIN1, TEXT_UTF8 };

/* Flatten the Erlang chardata t into code points, decoding binaries with the given encoding.
 * Returns false if t is invalid or a limit is exceeded; only the latter sets m->signal. */
bool text_flatten_chardata(struct machine *m, const struct term *t, enum text_encoding encoding,
                           struct chars *ret);

/* Append a code point to c. Returns false and sets SIGNAL_LIMIT if the arena is exhausted. */
bool text_push(struct machine *m, struct chars *c, uint32_t code);

/* Build an Erlang string (a list) from n code points. Returns NULL if a limit is exceeded. */
const struct term *text_to_list(struct machine *m, const uint32_t *codes, size_t n);

/* Build a UTF-8 Erlang binary from n code points. Returns NULL if a limit is exceeded. */
const struct term *text_to_binary(struct machine *m, const uint32_t *codes, size_t n);

/* Append the bytes of the iolist t to out. Returns false if t is not an iolist or a limit is
 * exceeded; only the latter sets m->signal. */
bool text_flatten_iolist(struct machine *m, const struct term *t, struct buf *out);

/* Convert UTF-8 text to an Erlang list of code points. Invalid bytes are interpreted as Latin-1.
 * Returns NULL if a limit is exceeded. */
const struct term *text_from_utf8(struct machine *m, const void *text, size_t len);

#endif
