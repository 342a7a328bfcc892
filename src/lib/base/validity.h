/* When to warn that a certificate or an API key expires. */
#ifndef LIB_BASE_VALIDITY_H
#define LIB_BASE_VALIDITY_H

#include <stdint.h>

/* The period in which something is valid, as Unix times in milliseconds. */
struct validity {
	int64_t start_ms;
	int64_t end_ms;
};

/* Return the Unix time in milliseconds from which a renewal is overdue: notice_ms before the end,
 * but not before the last quarter of the period. ACME clients and cert-manager renew with a third
 * or half of it left, so they never reach that time, however short the period is. */
static inline int64_t validity_warning_ms(struct validity period, int64_t notice_ms)
{
	const int64_t quarter_ms = period.end_ms / 4 - period.start_ms / 4;

	if (quarter_ms < 0)
		return period.end_ms;
	return period.end_ms - (quarter_ms < notice_ms ? quarter_ms : notice_ms);
}

#endif
