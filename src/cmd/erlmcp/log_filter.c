#include "cmd/erlmcp/log_filter.h"

#include <stdio.h>
#include <string.h>

/* Return the length of the "MCP server NAME" prefix of text. */
static size_t subject(const char *text)
{
	const char *colon = strstr(text, ": ");

	return colon == NULL ? strlen(text) : (size_t)(colon - text);
}

/* Drop the history of the server named in text. After a warning, a repeat of an earlier message
 * indicates a state change and must be shown. */
static void forget(struct news *n, const char *text)
{
	const size_t len = subject(text);

	for (unsigned i = 0; i < NEWS_LINES_MAX; i++) {
		if (strncmp(n->said[i], text, len) == 0)
			n->said[i][0] = '\0';
	}
}

static bool is_known(const struct news *n, const char *text)
{
	for (unsigned i = 0; i < NEWS_LINES_MAX; i++) {
		if (strncmp(n->said[i], text, NEWS_TEXT_MAX - 1) == 0)
			return true;
	}
	return false;
}

bool news_is(struct news *n, const char *line)
{
	const bool warns = strstr(line, "[warning] ") != NULL;
	const char *text = strstr(line, "] MCP server ");

	if (text == NULL && (warns || strstr(line, "[notice] ") != NULL))
		return false;
	if (text == NULL)
		text = strstr(line, "[error] ");
	if (text == NULL)
		return true;
	if (is_known(n, text))
		return false;
	if (warns)
		forget(n, text);
	(void)snprintf(n->said[n->next++ % NEWS_LINES_MAX], NEWS_TEXT_MAX, "%s", text);
	return true;
}
