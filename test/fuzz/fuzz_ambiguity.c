/* Fuzz the checks for ambiguous arguments. The input is the arguments, a newline and a schema. */
#include <assert.h>

#include "mcp/ambiguity.h"
#include "mcp/payload.h"

#include "lines.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct bytes_view input = {data, size};
	const struct bytes_view text = next_line(&input);
	json_auto_t *arguments = payload_new(text);
	json_auto_t *opaque_schema = payload_new(input);
	json_auto_t *schema = payload_expand(opaque_schema, PAYLOAD_DEPTH_MAX);
	char reason[AMBIGUITY_REASON_MAX] = "";
	json_auto_t *decoded = ambiguity_decode(arguments, reason);

	if (decoded != NULL && payload_is_object(arguments)) {
		/* Unambiguous arguments satisfy an independent, strict decoder too. */
		json_auto_t *strict =
		    json_loadb((const char *)text.at, text.len, JSON_REJECT_DUPLICATES, NULL);

		assert(json_is_object(strict));
		assert(json_object_size(strict) == json_object_size(decoded));
	}
	if (decoded == NULL || !ambiguity_check_names(decoded, schema, reason))
		assert(reason[0] != '\0');
	return 0;
}
