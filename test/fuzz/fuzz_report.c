/* Fuzz the decoder for member status reports. */
#include <assert.h>
#include <stdint.h>
#include <string.h>

#include "replication/replica/report.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct member_report r;
	struct buf b;

	if (report_decode(data, size, &r) != ST_OK)
		return 0;
	/* Encoding must reproduce the input, except for trailing fields from a newer release. */
	buf_init(&b, REPORT_BYTES_MAX);
	report_encode(&r, &b);
	assert(buf_status(&b) == ST_OK && b.len <= size && memcmp(b.base, data, b.len) == 0);
	buf_close(&b);
	return 0;
}
