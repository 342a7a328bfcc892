/* Detection of misspelled configuration keys. Comparisons ignore ASCII case and consider only the
 * first SPELLING_WORD_MAX bytes of each word. */
#ifndef LIB_BASE_SPELLING_H
#define LIB_BASE_SPELLING_H

#include <stddef.h>

enum { SPELLING_WORD_MAX = 64 };

/* Return the number of insertions, deletions, substitutions and transpositions of adjacent
 * characters that turn x into y. */
unsigned spelling_distance(const char *x, const char *y);

/* Return the candidate closest to word among get(0) to get(n - 1), or NULL if none is close enough
 * to be a likely typo. get may return NULL to skip an index. */
const char *spelling_nearest(const char *word, const char *(*get)(size_t i), size_t n);

#endif
