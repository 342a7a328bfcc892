#include "node/cli/format.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "lib/base/array.h"
#include "lib/base/printable.h"
#include "lib/base/text.h"
#include "node/cli/terminal.h"

const char *format_duration_ms(double ms, char *ret, size_t cap)
{
	if (ms < 10)
		(void)snprintf(ret, cap, "%.1f ms", ms);
	else if (ms < 1000)
		(void)snprintf(ret, cap, "%.0f ms", ms);
	else if (ms < 60000)
		(void)snprintf(ret, cap, "%.1f s", ms / 1000);
	else if (ms < 3600000)
		(void)snprintf(ret, cap, "%.0f min", ms / 60000);
	else if (ms < 172800000)
		(void)snprintf(ret, cap, "%.1f h", ms / 3600000);
	else
		(void)snprintf(ret, cap, "%.1f d", ms / 86400000);
	return ret;
}

const char *format_disk_size(double bytes, char *ret, size_t cap)
{
	static const char *const units[] = {"kB", "MB", "GB", "TB", "PB"};
	size_t unit = 0;

	for (bytes /= 1000; bytes >= 1000 && unit < ARRAY_LEN(units) - 1; unit++)
		bytes /= 1000;
	(void)snprintf(ret, cap, bytes < 10 ? "%.1f %s" : "%.0f %s", bytes, units[unit]);
	return ret;
}

const char *format_duration_field(const json_t *j, const char *key, char *ret, size_t cap)
{
	const json_t *v = json_object_get(j, key);

	if (json_is_number(v))
		return format_duration_ms(json_number_value(v), ret, cap);
	(void)snprintf(ret, cap, "-");
	return ret;
}

const char *format_minute(long long time_ms, char *ret, size_t cap)
{
	const time_t seconds = (time_t)(time_ms / 1000);
	struct tm utc;

	if (gmtime_r(&seconds, &utc) == NULL || strftime(ret, cap, "%Y-%m-%dT%H:%MZ", &utc) == 0)
		(void)snprintf(ret, cap, "-");
	return ret;
}

void format_joined(const json_t *texts, const char *separator, struct buf *b)
{
	for (size_t i = 0; i < json_array_size(texts); i++) {
		const char *text = json_string_value(json_array_get(texts, i));

		buf_printf(b, "%s%s", i > 0 ? separator : "", text != NULL ? text : "?");
	}
}

void format_colored(const struct formatter *p, const char *code, const char *s)
{
	if (p->color)
		buf_printf(p->out, "%s%sm%s%s0m", terminal_csi(), code, s, terminal_csi());
	else
		buf_printf(p->out, "%s", s);
}

void format_wrapped(const struct formatter *p, const char *s, int indent, int used)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	printable_text(&text, s);
	if (buf_text(&text) != NULL)
		text_wrap(p->out, buf_text(&text), FORMAT_WIDTH, indent, used);
}

const char *format_state_color(const char *state)
{
	static const struct {
		const char *state;
		const char *code;
	} colors[] = {{"serving", "32;1"}, {"degraded", "33;1"}, {"fenced", "31;1"},
	              {"stopped", "31;1"}, {"stalled", "31;1"},  {"not storing", "31;1"}};

	for (size_t i = 0; i < ARRAY_LEN(colors); i++) {
		if (strcmp(state, colors[i].state) == 0)
			return colors[i].code;
	}
	return "36;1";
}
