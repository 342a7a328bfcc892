#include "upstream/catalog/mismatches.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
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

static struct mismatch *mismatch_new(enum pin_kind kind, const struct pin_digest *digest,
                                     json_t *definition, const char *home)
{
	json_auto_t *normal = pin_form_normalize(definition, home);
	json_auto_t *compact = footprint_compact(normal != NULL ? normal : definition);
	const size_t name_bytes = payload_stored_bytes(json_object_get(definition, "name")).len;
	struct mismatch *mismatch = xcalloc(1, sizeof *mismatch);

	mismatch->digest = *digest;
	mismatch->kind = kind;
	mismatch->name =
	    xstrdup(name_bytes <= CATALOG_NAME_MAX ? json_get_str(definition, "name") : "");
	if (payload_bytes(compact).len <= DEFINITION_BYTES_MAX)
		mismatch->definition = json_incref(compact);
	return mismatch;
}

bool mismatches_check(struct upstream *up, enum pin_kind kind, json_t *definition, const char *home)
{
	const json_t *pins = up->config->pins;
	struct mismatch **link = &up->mismatches;
	struct pin_digest digest;
	size_t count = 0;

	if (pins == NULL)
		return false;
	digest = pins_effective_digest(pins, kind, definition, home);
	if (json_has_str(pins_find(pins, kind, json_get_str(definition, "name")), digest.text))
		return false;
	for (; *link != NULL && strcmp((*link)->digest.text, digest.text) != 0; count++)
		link = &(*link)->next;
	if (*link == NULL && count < MISMATCHES_MAX)
		*link = mismatch_new(kind, &digest, definition, home);
	if (*link != NULL)
		(*link)->seen_ms = upstream_set_now_ms(up->set);
	return true;
}

void mismatches_remove(struct mismatch **link)
{
	struct mismatch *mismatch = *link;

	*link = mismatch->next;
	json_decref(mismatch->definition);
	free(mismatch->name);
	free(mismatch);
}

void mismatches_clear(struct upstream *up)
{
	while (up->mismatches != NULL)
		mismatches_remove(&up->mismatches);
}
