#include "lib/base/calendar.h"

#include <string.h>
#include <sys/param.h>

/* The calculation uses 400-year eras and starts years in March, so that the leap day comes last. */
void date_from_days(int64_t days, int64_t *year, unsigned *month, unsigned *day)
{
	const int64_t shifted = days + 719468; /* days since 0000-03-01 */
	const unsigned day_of_era = (unsigned)(shifted % 146097);
	const unsigned year_of_era =
	    (day_of_era - day_of_era / 1460 + day_of_era / 36524 - day_of_era / 146096) / 365;
	const unsigned day_of_year =
	    day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
	const unsigned from_march = (5 * day_of_year + 2) / 153;

	*day = day_of_year - (153 * from_march + 2) / 5 + 1;
	*month = from_march < 10 ? from_march + 3 : from_march - 9;
	*year = year_of_era + shifted / 146097 * 400 + (*month <= 2);
}

static int64_t days_from_date(int64_t year, int64_t month, int64_t day)
{
	const int64_t y = year - (month <= 2);
	const int64_t from_march = month > 2 ? month - 3 : month + 9;

	return y * 365 + y / 4 - y / 100 + y / 400 + (153 * from_march + 2) / 5 + day - 1 - 719468;
}

static void put_digits(char *at, size_t n, int64_t value)
{
	for (; n > 0; value /= 10)
		at[--n] = (char)('0' + value % 10);
}

static int64_t read_digits(const char *at, size_t n)
{
	int64_t value = 0;

	for (size_t i = 0; i < n; i++)
		value = value * 10 + (at[i] - '0');
	return value;
}

void timestamp_format(int64_t unix_ms, char ret[TIMESTAMP_SIZE])
{
	const int64_t last_ms = 253402300799999;
	const int64_t ms = unix_ms < 0 ? 0 : MIN(unix_ms, last_ms);
	int64_t year;
	unsigned month;
	unsigned day;

	date_from_days(ms / 86400000, &year, &month, &day);
	memcpy(ret, "0000-00-00T00:00:00.000Z", TIMESTAMP_SIZE);
	put_digits(ret, 4, year);
	put_digits(ret + 5, 2, month);
	put_digits(ret + 8, 2, day);
	put_digits(ret + 11, 2, ms / 3600000 % 24);
	put_digits(ret + 14, 2, ms / 60000 % 60);
	put_digits(ret + 17, 2, ms / 1000 % 60);
	put_digits(ret + 20, 3, ms % 1000);
}

/* Formatting the result again detects every invalid digit, separator and date. */
bool timestamp_parse(const char *text, int64_t *ret_unix_ms)
{
	char again[TIMESTAMP_SIZE];
	int64_t t;

	if (strnlen(text, TIMESTAMP_SIZE) != TIMESTAMP_SIZE - 1)
		return false;
	t = days_from_date(read_digits(text, 4), read_digits(text + 5, 2),
	                   read_digits(text + 8, 2));
	t = (t * 24 + read_digits(text + 11, 2)) * 60 + read_digits(text + 14, 2);
	*ret_unix_ms = (t * 60 + read_digits(text + 17, 2)) * 1000 + read_digits(text + 20, 3);
	timestamp_format(*ret_unix_ms, again);
	return strcmp(text, again) == 0;
}
