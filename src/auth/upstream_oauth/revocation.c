#include "auth/upstream_oauth/revocation.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define KEPT_MS (30 * 86400000LL)

bool revocation_may_spread(struct oauth_application a, struct oauth_application b)
{
	if (!oauth_issuers_match(a.issuer, b.issuer))
		return false;
	if (a.client_id == NULL || b.client_id == NULL)
		return true;
	/* The ID of a client at Google starts with the number of its project and a hyphen. */
	if (oauth_issuers_match(a.issuer, OAUTH_GOOGLE_ISSUER))
		return strncmp(a.client_id, b.client_id, strcspn(a.client_id, "-") + 1) == 0;
	return strcmp(a.client_id, b.client_id) == 0;
}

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
