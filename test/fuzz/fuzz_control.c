/* Fuzz the decoders for control socket requests and replies. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/control/wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void fuzz_request(const uint8_t *data, size_t size)
{
	struct control_request_frame request;
	struct buf b;

	if (control_request_decode(data, size, &request) != ST_OK)
		return;
	buf_init(&b, CONTROL_REQUEST_MAX * 2);
	control_request_encode(&b, request.command, (const char *const *)request.args,
	                       request.n_args);
	assert(b.len == size && memcmp(b.base, data, size) == 0);
	buf_close(&b);
	control_request_frame_close(&request);
}

static void fuzz_reply(const uint8_t *data, size_t size)
{
	struct control_reply_frame reply;

	if (control_reply_decode(data, size, &reply) == ST_OK)
		assert(reply.out_len + reply.err_len <= size);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	size_t length;

	if (control_frame_length(data, size, CONTROL_REQUEST_MAX, &length) != ST_OK ||
	    length > size)
		return 0;
	fuzz_request(data, length);
	fuzz_reply(data, length);
	return 0;
}
