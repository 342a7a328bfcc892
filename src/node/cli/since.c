#include "node/cli/since.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/base/array.h"
#include "lib/base/calendar.h"
#include "lib/os/clock.h"

static bool parse_relative_time(const char *text, int64_t *ret)
{
	static const struct {
		char unit;
		int64_t ms;
	} units[] = {{'\0', 1000}, {'s', 1000}, {'m', 60000}, {'h', 3600000}, {'d', 86400000}};
	char *end;
	const long long n = strtoll(text, &end, 10);

	if (end == text || n < 0 || n > 100000000 || (*end != '\0' && end[1] != '\0'))
		return false;
	for (size_t i = 0; i < ARRAY_LEN(units); i++) {
		if (*end == units[i].unit) {
			*ret = clock_ms(CLOCK_REALTIME) - n * units[i].ms;
			return true;
		}
	}
	return false;
}

/* Convert a UTC time to Unix milliseconds. Accepts "2026-11-22T03:10:00", also with a space for the
 * T, or "03:10[:00]" for today. */
static bool parse_absolute_time(const char *text, int64_t *ret)
{
	static const char *const formats[] = {"%Y-%m-%dT%H:%M:%S", "%Y-%m-%d %H:%M:%S",
	                                      "%Y-%m-%dT%H:%M",    "%Y-%m-%d %H:%M",
	                                      "%H:%M:%S",          "%H:%M"};
	const time_t now = time(NULL);

	for (size_t i = 0; i < ARRAY_LEN(formats); i++) {
		struct tm tm;
		const char *end;

		if (gmtime_r(&now, &tm) == NULL)
			return false;
		tm.tm_sec = 0;
		end = strptime(text, formats[i], &tm);
		if (end == NULL || (strcmp(end, "") != 0 && strcmp(end, "Z") != 0))
			continue;
		*ret = (int64_t)timegm(&tm) * 1000;
		return true;
	}
	return false;
}

bool cli_parse_date(const char *text, int64_t *ret_unix_ms)
{
	char midnight[TIMESTAMP_SIZE];

	if (strlen(text) != strlen("2026-11-22"))
		return false;
	(void)snprintf(midnight, sizeof midnight, "%.10sT00:00:00.000Z", text);
	return timestamp_parse(midnight, ret_unix_ms);
}

bool cli_parse_since(const char *text, int64_t *ret_unix_ms)
{
	return parse_relative_time(text, ret_unix_ms) || cli_parse_date(text, ret_unix_ms) ||
	       parse_absolute_time(text, ret_unix_ms);
}
