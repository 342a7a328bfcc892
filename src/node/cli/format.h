/* Helpers that format a node's JSON status for a terminal, within 80 columns and with optional
 * color. */
#ifndef NODE_CLI_FORMAT_H
#define NODE_CLI_FORMAT_H

#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"

enum { FORMAT_WIDTH = 80 };

/* Input and output for rendering a node's JSON status as terminal text. */
struct formatter {
	const json_t *status; /* the node's status document; borrowed */
	struct buf *out;
	bool color;
};

/* Format the field key of j, a duration in milliseconds, as in "1.5 s". Writes "-" if the field is
 * missing or not a number. Returns ret. */
const char *format_duration_field(const json_t *j, const char *key, char *ret, size_t cap);

/* Format a duration given in milliseconds in a suitable unit, as in "1.5 s" or "3 min". Returns
 * ret. */
const char *format_duration_ms(double ms, char *ret, size_t cap);
/* Format a byte count in decimal units (kB, MB, GB), as disk vendors do. Returns ret. */
const char *format_disk_size(double bytes, char *ret, size_t cap);

/* Format a Unix time in milliseconds to the minute, as in "2026-12-01T03:10Z". Returns ret. */
const char *format_minute(long long time_ms, char *ret, size_t cap);

/* Append the strings of a JSON array, which may be NULL, to b, with separator between them. */
void format_joined(const json_t *texts, const char *separator, struct buf *b);

/* Append s to the output. If color is enabled, apply the SGR color code (ISO 6429), such as
 * "31;1". */
void format_colored(const struct formatter *p, const char *code, const char *s);

/* Return the SGR color code for a node state, such as green for "serving" or red for "fenced". */
const char *format_state_color(const char *state);

/* Append s, escaped and word-wrapped to 80 columns, with each line indented by indent spaces. used
 * is the number of columns already occupied on the first line. */
void format_wrapped(const struct formatter *p, const char *s, int indent, int used);

#endif
