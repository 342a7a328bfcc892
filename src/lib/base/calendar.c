#include "lib/base/calendar.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#define UP_TO_SECONDS "%Y-%m-%dT%H:%M:%S."

void timestamp_format(int64_t unix_ms, char ret[TIMESTAMP_SIZE])
{
	const int64_t last_ms = 253402300799999;
	const int64_t ms = unix_ms < 0 ? 0 : MIN(unix_ms, last_ms);
	const time_t seconds = ms / 1000;
	struct tm utc;
	const size_t len = strftime(ret, TIMESTAMP_SIZE, UP_TO_SECONDS, gmtime_r(&seconds, &utc));

	(void)snprintf(ret + len, TIMESTAMP_SIZE - len, "%03dZ", (int)(ms % 1000));
}

/* Formatting the result again detects every invalid digit, separator and date. */
bool timestamp_parse(const char *text, int64_t *ret_unix_ms)
{
	char again[TIMESTAMP_SIZE];
	struct tm utc = {0};
	const char *fraction = strptime(text, UP_TO_SECONDS, &utc);

	if (fraction == NULL || strlen(fraction) != strlen("000Z"))
		return false;
	*ret_unix_ms = (int64_t)timegm(&utc) * 1000 + strtol(fraction, NULL, 10);
	timestamp_format(*ret_unix_ms, again);
	return strcmp(text, again) == 0;
}
