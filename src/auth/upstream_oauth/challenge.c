#include "auth/upstream_oauth/challenge.h"

#include <string.h>
#include <strings.h>

static bool is_word(const char *at, size_t len, const char *word)
{
	return len == strlen(word) && strncasecmp(at, word, len) == 0;
}

/* Advance *at past a value, and copy it unless it is unterminated or needs more than cap bytes. */
static void read_value(const char **at, char *ret, size_t cap)
{
	const bool quoted = **at == '"';
	const char *next = *at + quoted;
	size_t len = 0;

	for (; strchr(quoted ? "\"" : ", \t", *next) == NULL; next++, len++) {
		next += quoted && next[0] == '\\' && next[1] != '\0';
		if (len < cap)
			ret[len] = *next;
	}
	if (cap > 0)
		ret[len < cap && (!quoted || *next == '"') ? len : 0] = '\0';
	*at = next + (quoted && *next == '"');
}

bool challenge_parameter(const char *header, const char *name, char *ret, size_t cap)
{
	bool in_bearer = false;
	const char *at = header;

	ret[0] = '\0';
	while (ret[0] == '\0' && *(at += strspn(at, ", \t")) != '\0') {
		const char *word = at;
		const size_t len = strcspn(at, "=, \t");

		at += len + strspn(at + len, " \t");
		if (*at != '=') {
			in_bearer = is_word(word, len, "Bearer");
			continue;
		}
		at += 1 + strspn(at + 1, " \t");
		read_value(&at, ret, in_bearer && is_word(word, len, name) ? cap : 0);
	}
	return ret[0] != '\0';
}
