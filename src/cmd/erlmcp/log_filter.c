#include "cmd/erlmcp/log_filter.h"

#include <stdio.h>
#include <string.h>

/* Return the length of the "MCP server NAME" prefix of text. */
static size_t server_prefix_len(const char *text)
{
	const char *colon = strstr(text, ": ");

	return colon == NULL ? strlen(text) : (size_t)(colon - text);
}

/* Drop the history of the server named in text. After a warning, a repeat of an earlier message
 * indicates a state change and must be shown. */
static void clear_server_history(struct log_filter *filter, const char *text)
{
	const size_t len = server_prefix_len(text);

	for (unsigned i = 0; i < LOG_FILTER_LINES_MAX; i++) {
		if (strncmp(filter->history[i], text, len) == 0)
			filter->history[i][0] = '\0';
	}
}

static bool is_duplicate(const struct log_filter *filter, const char *text)
{
	for (unsigned i = 0; i < LOG_FILTER_LINES_MAX; i++) {
		if (strncmp(filter->history[i], text, LOG_FILTER_TEXT_MAX - 1) == 0)
			return true;
	}
	return false;
}

bool log_filter_accept(struct log_filter *filter, const char *line)
{
	const bool is_warning = strstr(line, "[warning] ") != NULL;
	const char *text = strstr(line, "] MCP server ");

	if (text == NULL && (is_warning || strstr(line, "[notice] ") != NULL))
		return false;
	if (text == NULL)
		text = strstr(line, "[error] ");
	if (text == NULL)
		return true;
	if (is_duplicate(filter, text))
		return false;
	if (is_warning)
		clear_server_history(filter, text);
	(void)snprintf(filter->history[filter->next++ % LOG_FILTER_LINES_MAX], LOG_FILTER_TEXT_MAX,
	               "%s", text);
	return true;
}
