#include "lib/base/spelling.h"

#include <ctype.h>
#include <string.h>

static bool equal_ignore_case(char a, char b)
{
	return tolower((unsigned char)a) == tolower((unsigned char)b);
}

static unsigned min3(unsigned a, unsigned b, unsigned c)
{
	const unsigned low = a < b ? a : b;

	return low < c ? low : c;
}

unsigned spelling_distance(const char *x, const char *y)
{
	const size_t nx = strnlen(x, SPELLING_WORD_MAX);
	const size_t ny = strnlen(y, SPELLING_WORD_MAX);
	unsigned row[3][SPELLING_WORD_MAX + 1];

	for (unsigned j = 0; j <= ny; j++)
		row[0][j] = j;
	for (unsigned i = 1; i <= nx; i++) {
		unsigned *cur = row[i % 3];
		const unsigned *above = row[(i + 2) % 3];
		const unsigned *two_above = row[(i + 1) % 3];

		cur[0] = i;
		for (unsigned j = 1; j <= ny; j++) {
			const unsigned cost = equal_ignore_case(x[i - 1], y[j - 1]) ? 0 : 1;

			cur[j] = min3(above[j] + 1, cur[j - 1] + 1, above[j - 1] + cost);
			if (i > 1 && j > 1 && equal_ignore_case(x[i - 1], y[j - 2]) &&
			    equal_ignore_case(x[i - 2], y[j - 1]) && two_above[j - 2] + 1 < cur[j])
				cur[j] = two_above[j - 2] + 1;
		}
	}
	return row[nx % 3][ny];
}

struct spelling_search spelling_search_for(const char *word)
{
	const size_t len = strnlen(word, SPELLING_WORD_MAX);

	/* Accept one edit in a short word, and edits to a third of a longer one. */
	return (struct spelling_search){word, len < 6 ? 2 : (unsigned)len / 3 + 1};
}

bool spelling_is_closer(struct spelling_search *search, const char *candidate)
{
	const unsigned distance = spelling_distance(search->word, candidate);

	if (distance >= search->limit)
		return false;
	search->limit = distance;
	return true;
}

const char *spelling_nearest(const char *word, const char *(*get)(size_t i), size_t n)
{
	struct spelling_search search = spelling_search_for(word);
	const char *found = NULL;

	for (size_t i = 0; i < n; i++) {
		const char *candidate = get(i);

		if (candidate != NULL && spelling_is_closer(&search, candidate))
			found = candidate;
	}
	return found;
}
