/* What of the logs of several nodes is worth a line to somebody who looks on: what they say of MCP
 * servers, and errors; once, though each node says it. That they miss each other is none. */
#ifndef CMD_ERLMCP_LOG_FILTER_H
#define CMD_ERLMCP_LOG_FILTER_H

#include <stdbool.h>
#include <stddef.h>

enum {
	NEWS_LINES_MAX = 64, /* that are known; with more some come twice */
	NEWS_TEXT_MAX = 256,
};

struct news {
	char said[NEWS_LINES_MAX][NEWS_TEXT_MAX];
	unsigned next; /* to be forgotten */
};

/* line: as in a log, without its end. Begin with a zeroed struct. */
bool news_is(struct news *n, const char *line);

#endif
