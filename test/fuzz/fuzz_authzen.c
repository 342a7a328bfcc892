/* Fuzz the decoder of a policy engine's responses. */
#include <assert.h>

#include "gateway/call/authzen.h"
#include "mcp/payload.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct bytes_view body = {data, size};
	char reason[AUTHZEN_REASON_SIZE] = "";
	const enum authzen_decision decision = authzen_parse_response(body, reason);
	json_auto_t *response = payload_new(body);
	json_auto_t *stated = payload_member(response, "decision");
	json_auto_t *utf8_reason = json_string(reason);

	if (decision == AUTHZEN_PERMIT)
		assert(json_is_true(stated));
	if (decision == AUTHZEN_DENY)
		assert(utf8_reason != NULL);
	return 0;
}
