/* Fuzz pins and the digests of definitions. The input is an upstream's entry, a newline and a
 * definition. */
#include <assert.h>
#include <string.h>

#include "mcp/payload.h"
#include "upstream/config/pin_form.h"
#include "upstream/config/pins.h"
#include "upstream/core/options.h"

#include "lines.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct bytes_view input = {data, size};
	json_auto_t *opaque_entry = payload_new(next_line(&input));
	json_auto_t *entry = payload_decode(opaque_entry, NULL);
	json_auto_t *definition = payload_new(input);
	json_auto_t *expanded = payload_expand(definition, PAYLOAD_DEPTH_MAX);
	const struct pin_digest digest = pin_digest_of(definition);
	const struct pin_digest expanded_digest = pin_digest_of(expanded);
	json_auto_t *normal = pin_form_normalize(definition, "/h");
	AUTO_ERROR_LIST errors = {0};

	assert(strcmp(digest.text, expanded_digest.text) == 0);
	assert((normal == NULL) == (digest.text[0] == '\0'));
	pins_check(entry, &errors);
	if (errors.n > 0) {
		assert(errors.items[0].message[0] != '\0');
		return 0;
	}
	for (enum pin_kind kind = 0; kind < PIN_KINDS; kind++) {
		const json_t *digests = pins_find(pins_of(entry), kind, "a");

		assert(digests == NULL || json_is_array(digests));
	}
	return 0;
}
