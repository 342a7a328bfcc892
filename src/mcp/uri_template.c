#include "mcp/uri_template.h"

#include <stdint.h>
#include <string.h>

enum { PART_COST = 8 }; /* fixed cost of a literal or an expression, charged in bytes */

/* The set of URI offsets at which the part of the pattern processed so far can end. */
struct matcher {
	const char *uri;
	size_t len;
	size_t first; /* reached[] is valid from first to last, and is true at both */
	size_t last;
	bool reached[URI_TEMPLATE_URI_MAX + 1];
};

/* What an expression can expand to, other than the empty string (RFC 6570, appendix A). */
struct expansion {
	char lead;      /* first byte, or 0 if there is none */
	size_t slashes; /* allowed after the first byte */
	bool question_marks;
	bool number_signs;
};

static bool charge(size_t *budget, size_t cost)
{
	*budget -= cost < *budget ? cost : *budget;
	return *budget > 0;
}

/* text is the content of an expression, without its braces. */
static struct expansion parse_expression(const char *text, size_t len)
{
	struct expansion e = {.slashes = memchr(text, '*', len) != NULL ? SIZE_MAX : 0};

	switch (text[0]) {
	case '+':
		return (struct expansion){0, SIZE_MAX, true, true};
	case '#':
		return (struct expansion){'#', SIZE_MAX, true, true};
	case '?':
	case '&':
		return (struct expansion){text[0], SIZE_MAX, true, false};
	case '.':
	case ';':
		return (struct expansion){text[0], 0, false, false};
	case '/':
		e.lead = '/';
		for (size_t i = 0; i < len && e.slashes != SIZE_MAX; i++)
			e.slashes += text[i] == ',';
		return e;
	default:
		return e;
	}
}

/* Consume one byte of an expansion that may contain *slashes more slashes. */
static bool accepts_byte(const struct expansion *e, char byte, size_t *slashes)
{
	if (byte == '/')
		return (*slashes)-- > 0;
	return (byte != '?' || e->question_marks) && (byte != '#' || e->number_signs);
}

/* Any variable may be undefined, so an expression only adds offsets. Of overlapping expansions,
 * the one that starts last can extend furthest, so only that one is tracked. */
static void advance_expression(struct matcher *m, const struct expansion *e)
{
	const size_t last_start = m->last;
	bool starts_here = true;
	bool inside = false;
	size_t slashes = 0;

	for (size_t i = m->first; i < m->len && (inside || i <= last_start); i++) {
		if (starts_here && e->lead == 0) {
			slashes = e->slashes;
			inside = accepts_byte(e, m->uri[i], &slashes);
		} else if (starts_here && e->lead == m->uri[i]) {
			slashes = e->slashes;
			inside = true;
		} else {
			inside = inside && accepts_byte(e, m->uri[i], &slashes);
		}
		starts_here = i < last_start && m->reached[i + 1];
		m->reached[i + 1] = starts_here || inside;
		if (inside && i + 1 > m->last)
			m->last = i + 1;
	}
}

/* Returns false if no offset remains. Offsets are visited in descending order, so that reached[]
 * can be updated in place. */
static bool advance_literal(struct matcher *m, const char *text, size_t n, size_t *budget)
{
	size_t first = 0;
	size_t last = 0;

	for (size_t i = m->last + 1; i-- > m->first;) {
		size_t same = 0;

		if (n > m->len - i)
			continue;
		while (m->reached[i] && same < n && m->uri[i + same] == text[same])
			same++;
		if (!charge(budget, same))
			return false;
		m->reached[i + n] = same == n;
		if (same < n)
			continue;
		first = i + n;
		last = last == 0 ? first : last;
	}
	m->first = first;
	m->last = last;
	return last != 0;
}

bool uri_template_match(const char *pattern, const char *uri, size_t len, size_t *budget)
{
	__attribute__((uninitialized)) struct matcher m; /* too large to clear each time */

	if (len > URI_TEMPLATE_URI_MAX)
		return false;
	m.uri = uri;
	m.len = len;
	m.first = m.last = 0;
	m.reached[0] = true;
	while (*pattern != '\0') {
		const char *end =
		    *pattern == '{' ? strchrnul(pattern, '}') : strchrnul(pattern, '{');
		const size_t n = (size_t)(end - pattern);

		if (*pattern == '{' && *end == '}') {
			const struct expansion e = parse_expression(pattern + 1, n - 1);

			advance_expression(&m, &e);
			end++;
		} else if (!advance_literal(&m, pattern, n, budget)) {
			(void)charge(budget, PART_COST + n);
			return false;
		}
		/* The next part visits this range. */
		if (!charge(budget, PART_COST + n + m.last - m.first))
			return false;
		pattern = end;
	}
	return m.last == len;
}
