/* Detection of misspelled keys and names. Comparisons ignore ASCII case and consider only the
 * first SPELLING_WORD_MAX bytes of each word. */
#ifndef LIB_BASE_SPELLING_H
#define LIB_BASE_SPELLING_H

#include <stddef.h>

enum { SPELLING_WORD_MAX = 64 };

/* Return the number of insertions, deletions, substitutions and transpositions of adjacent
 * characters that turn x into y. */
unsigned spelling_distance(const char *x, const char *y);

/* A search for the candidate that is closest to a word. */
struct spelling_search {
	const char *word; /* borrowed */
	unsigned limit;   /* the distance of the next match must be less than this */
};

/* Start a search for what a misspelled word was meant to be. */
struct spelling_search spelling_search_for(const char *word);

/* Return whether the word is a likely typo of candidate, and closer to it than to all earlier
 * candidates of this search. */
bool spelling_is_closer(struct spelling_search *search, const char *candidate);

/* Return the candidate closest to word among get(0) to get(n - 1), or NULL if none is close enough
 * to be a likely typo. get may return NULL to skip an index. */
const char *spelling_nearest(const char *word, const char *(*get)(size_t i), size_t n);

#endif
