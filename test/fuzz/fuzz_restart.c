/* Fuzz the decoder of restart IDs. The input is the value of Last-Event-ID. */
#include <assert.h>

#include "gateway/transport/restart.h"
#include "lib/http/head.h"
#include "lib/http/response.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char name[] = "last-event-id";
	const struct http_head head = {
	    .n_headers = 1, .headers = {{{name, sizeof name - 1}, {(const char *)data, size}}}};
	const struct http_response unavailable = {.code = 503};
	AUTO_BUF event = buf_with_limit(SIZE_MAX);
	struct restart restart = {0};

	if (restart_parse(&head, &restart)) {
		const bool is_written = restart_put_response(&event, &restart, &unavailable, 1);

		assert(is_written);
		assert(restart.body.len < size);
	}
	buf_close(&restart.body);
	return 0;
}
