/* Fuzz both sides of the EPMD protocol: requests to the built-in server and responses from a remote
 * server. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>

#include "erlang/dist/epmd.h"
#include "lib/base/buf.h"

enum { RESPONSE_MAX = 64 << 10 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void fuzz_server(struct epmd_server *s, const uint8_t *data, size_t size)
{
	struct epmd_caller caller = {.conn = 1, .local = true, .creation = 7};
	struct epmd_request request;
	size_t used;

	while (epmd_request_decode(data, size, &used, &request) == ST_OK) {
		enum epmd_action after;
		struct buf out;
		enum status st;

		assert(used > 0 && used <= size);
		buf_init(&out, RESPONSE_MAX);
		st = epmd_server_handle_request(s, &caller, &request, &out, &after);
		buf_close(&out);
		if (st != ST_OK || after == EPMD_ACTION_CLOSE)
			epmd_server_on_disconnect(s, caller.conn++);
		data += used;
		size -= used;
	}
}

static void fuzz_client(const uint8_t *data, size_t size)
{
	struct epmd_node node;
	uint32_t creation;
	size_t at = 0;
	enum status st;

	st = epmd_alive_response_decode(data, size, &creation);
	st = epmd_port_response_decode(data, size, &node);
	(void)st;
	while (epmd_names_next(data, size, &at, &node) == ST_OK)
		assert(at <= size);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct epmd_server *s = malloc(sizeof *s);

	assert(s != NULL);
	epmd_server_init(s, 4369, true);
	fuzz_server(s, data, size);
	fuzz_client(data, size);
	free(s);
	return 0;
}
