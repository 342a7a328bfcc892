/* Bit-level helpers for constructing and matching Erlang bitstrings. */
#ifndef ERLANG_EVAL_BITS_H
#define ERLANG_EVAL_BITS_H

#include "erlang/eval/machine.h"

/* Growable buffer for building an Erlang bitstring. */
struct bits_writer {
	struct buf bytes; /* filled most significant bit first */
	size_t n_bits;    /* bits written */
};

/* Initialize an empty bitstring writer. Release it with bits_writer_close(). */
void bits_writer_init(struct bits_writer *w);

/* Free the writer's buffer. */
void bits_writer_close(struct bits_writer *w);

/* Return the bits written so far as a bitstring term in the evaluator's arena, or NULL if a memory
 * limit was exceeded. */
const struct term *bits_writer_to_term(struct machine *m, struct bits_writer *w);

/* Append the first n bits of bitstring t, which must be at least that long. Returns false and sets
 * m->signal if an evaluation limit is exceeded. */
bool bits_append_term(struct machine *m, struct bits_writer *w, const struct term *t, size_t n);
/* Append n bits of bytes, starting at bit_offset. Returns false and sets m->signal if an evaluation
 * limit is exceeded. */
bool bits_write(struct machine *m, struct bits_writer *w, const uint8_t *bytes, size_t bit_offset,
                size_t n);

/* Copy n bits of bytes, starting at bit_offset, to the start of ret, which must hold (n + 7) / 8
 * bytes. Unused bits of the last byte are cleared. */
void bits_copy(uint8_t *ret, const uint8_t *bytes, size_t bit_offset, size_t n);

/* Evaluate the size in bits of a bit syntax segment. The default is 64 for floats and 8 otherwise.
 * Returns false with m->signal set if evaluation fails or the size exceeds the limit, and false
 * without a signal if the size is not a non-negative small integer. */
bool bits_segment_size(struct machine *m, const struct ast_segment *s, const struct binding **env,
                       size_t *ret);

/* Convert an IEEE 754 half-precision bit pattern to a double. */
double bits_half_to_double(uint16_t half);

/* Round a finite double to an IEEE 754 half-precision bit pattern. Overflow yields infinity. */
uint16_t bits_double_to_half(double v);

#endif
