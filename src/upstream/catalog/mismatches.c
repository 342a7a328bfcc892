#include "upstream/catalog/mismatches.h"

#include "lib/base/json_text.h"
#include "mcp/catalog.h"
#include "mcp/footprint.h"
#include "mcp/payload.h"
#include "upstream/config/config.h"
#include "upstream/config/pin_form.h"
#include "upstream/core/state.h"

enum {
	MISMATCHES_MAX = 256, /* per upstream */
	DEFINITION_BYTES_MAX = 32 << 10,
};

static json_t *new_record(enum pin_kind kind, const struct pin_digest *digest, json_t *definition,
                          const char *home)
{
	json_auto_t *normal = pin_form_normalize(definition, home);
	json_auto_t *compact = footprint_compact(normal != NULL ? normal : definition);
	json_t *name = json_object_get(definition, "name");

	return json_pack("{s:i, s:s, s:O*, s:O*}", "kind", (int)kind, "digest", digest->text,
	                 "name", payload_stored_bytes(name).len <= CATALOG_NAME_MAX ? name : NULL,
	                 "definition",
	                 payload_bytes(compact).len <= DEFINITION_BYTES_MAX ? compact : NULL);
}

bool mismatches_check(struct upstream *up, enum pin_kind kind, json_t *definition, const char *home)
{
	const json_t *pins = up->config->pins;
	struct pin_digest digest;

	if (pins == NULL)
		return false;
	digest = pins_effective_digest(pins, kind, definition, home);
	if (json_has_str(pins_find(pins, kind, json_get_str(definition, "name")), digest.text))
		return false;
	if (up->mismatches == NULL)
		up->mismatches = json_object();
	if (json_object_get(up->mismatches, digest.text) == NULL &&
	    json_object_size(up->mismatches) < MISMATCHES_MAX)
		(void)json_object_set_new(up->mismatches, digest.text,
		                          new_record(kind, &digest, definition, home));
	(void)json_object_set_new(json_object_get(up->mismatches, digest.text), "seen_ms",
	                          json_integer(upstream_set_now_ms(up->set)));
	return true;
}
