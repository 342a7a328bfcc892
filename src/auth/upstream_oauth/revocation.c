#include "auth/upstream_oauth/revocation.h"

#include <inttypes.h>
#include <stdio.h>

#define KEPT_MS (30 * 86400000LL)

struct table_request revocation_request(const char *key, struct bytes_view value, int64_t now_ms,
                                        char ret_key[REVOCATION_KEY_SIZE])
{
	struct grant_row row = {0};

	(void)grant_row_decode(value, &row);
	(void)snprintf(ret_key, REVOCATION_KEY_SIZE, "%s/%016" PRIx64, key, row.generation);
	return (struct table_request){.table = &revocations_table,
	                              .action = TABLE_PUT,
	                              .key = ret_key,
	                              .value = value,
	                              .expires_ms = now_ms + KEPT_MS,
	                              .lifetime_ms = KEPT_MS};
}
