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

/* The names are English, because the program never leaves the C locale. */
void http_date_append(struct buf *b, int64_t unix_s)
{
	const time_t seconds = unix_s;
	char date[64];
	struct tm utc;

	if (gmtime_r(&seconds, &utc) != NULL)
		buf_bytes(b, date, strftime(date, sizeof date, "%a, %d %b %Y %T GMT", &utc));
}

bool date_exists(int year, int month, int day)
{
	struct tm date = {.tm_year = year - 1900, .tm_mon = month - 1, .tm_mday = day};

	(void)timegm(&date); /* moves a day that does not exist into another month */
	return date.tm_mon == month - 1 && date.tm_mday == day;
}
