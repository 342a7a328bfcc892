/* Helpers that format a node's JSON status for a terminal, within 80 columns and with optional
 * color. */
#ifndef CLI_FORMAT_H
#define CLI_FORMAT_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#include "base/buf.h"

enum { PAGE_WIDTH = 80 };

/* Input and output for rendering a node's JSON status as terminal text. */
struct page {
	const json_t *status; /* the node's status document; borrowed */
	struct buf *b;
	bool colour;
};

/* Return the string field key of the object j, or "" if it is missing or not a string. */
const char *page_text(const json_t *j, const char *key);

/* Return the integer field key of the object j, or 0 if it is missing or not an integer. */
long long page_integer(const json_t *j, const char *key);

/* Return true if the object j has the field key with the value true. */
bool page_truth(const json_t *j, const char *key);

/* Format the field key of j, a duration in milliseconds, as in "1.5 s". Writes "-" if the field is
 * missing or not a number. Returns ret. */
const char *page_span(const json_t *j, const char *key, char *ret, size_t cap);

/* Format a duration given in milliseconds in a suitable unit, as in "1.5 s" or "3 min". Returns
 * ret. */
const char *page_span_of(double ms, char *ret, size_t cap);
/* Format a byte count in decimal units (kB, MB, GB), as disk vendors do. Returns ret. */
const char *page_bytes_of(double bytes, char *ret, size_t cap);

/* Append s to the output. If color is enabled, apply the SGR color code (ISO 6429), such as
 * "31;1". */
void page_coloured(const struct page *p, const char *code, const char *s);

/* Return the SGR color code for a node state, such as green for "serving" or red for "fenced". */
const char *page_state_colour(const char *state);

/* Append s, word-wrapped to 80 columns, with each line indented by indent spaces. used is the
 * number of columns already occupied on the first line. */
void page_sentence(const struct page *p, const char *s, int indent, int used);

#endif
