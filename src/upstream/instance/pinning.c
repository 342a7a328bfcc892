#include "upstream/instance/pinning.h"

#include <string.h>

#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "mcp/catalog.h"
#include "mcp/definition.h"
#include "mcp/payload.h"
#include "upstream/catalog/entries.h"
#include "upstream/config/config.h"
#include "upstream/config/keys.h"
#include "upstream/config/pin_form.h"
#include "upstream/config/pins.h"
#include "upstream/core/state.h"
#include "upstream/instance/state.h"
#include "upstream/process/confinement.h"

void pinning_on_spawn(struct instance *inst)
{
	json_decref(inst->home_id);
	json_decref(inst->home);
	inst->home_id = confinement_home_id(inst->upstream, instance_get_owner(inst));
	inst->home = NULL;
}

/* The search is for the ID, because the slashes of the path may be escaped. */
const char *pinning_mentioned_home(struct instance *inst, const json_t *value)
{
	const char *id = json_string_value(inst->home_id);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (id == NULL || value == NULL)
		return NULL;
	payload_write(&text, value);
	if (buf_text(&text) == NULL || strstr(buf_text(&text), id) == NULL)
		return NULL;
	if (inst->home == NULL)
		inst->home = confinement_home_path(inst->upstream, id);
	return json_string_value(inst->home);
}

void pinning_note_home(struct instance *inst, struct list *list, enum catalog_kind kind)
{
	const bool has_home =
	    catalog_kinds[kind].home != NULL && pinning_mentioned_home(inst, list->items) != NULL;

	list_value_replace(&list->home, has_home ? inst->home : NULL);
}

/* Pins can change while an instance runs, so both digests that they may have are kept. */
static json_t *digest_pair(const json_t *item, const char *home)
{
	json_auto_t *normal = pin_form_normalize(item, home);
	const struct pin_digest exact = pin_digest_of(item);
	const struct pin_digest normalized = normal == NULL ? exact : pin_digest_of(normal);

	return json_pack("[s, s]", exact.text, normalized.text);
}

static bool is_pinned(const json_t *pinned, const json_t *pair)
{
	return json_has_str(pinned, json_string_value(json_array_get(pair, 0))) ||
	       json_has_str(pinned, json_string_value(json_array_get(pair, 1)));
}

/* Return {NAME: [PAIR, ...]}. A list can repeat a name, and the server may use either item. */
static json_t *digest_list(struct instance *inst, enum catalog_kind kind, const json_t *list)
{
	const char *home = pinning_mentioned_home(inst, list);
	struct upstream *up = inst->upstream;
	json_t *digests = json_object();
	json_t *item;
	size_t i;

	json_array_foreach (list, i, item) {
		const char *name = definition_name(item, "name");

		if (name == NULL || !upstream_allows(up->config, kind, name))
			continue;
		(void)upstream_differs_from_pins(up, kind, item, home);
		if (json_object_get(digests, name) == NULL)
			(void)json_object_set_new(digests, name, json_array());
		(void)json_array_append_new(json_object_get(digests, name),
		                            digest_pair(item, home));
	}
	return digests;
}

void pinning_record_lists(struct instance *inst, const struct list_set *lists,
                          enum mcp_generation generation)
{
	static const enum catalog_kind kinds[] = {CATALOG_TOOL, CATALOG_PROMPT};
	json_t **digests = &inst->lists.digests[generation];

	if (inst->upstream->config->pins == NULL)
		return;
	if (*digests == NULL)
		*digests = json_object();
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
		const char *key = catalog_kind_name(kinds[i]);
		const struct list *list = &lists->kinds[kinds[i]];

		/* As in the catalog, a list that fails keeps its previous contents. */
		if (list->state == LIST_PRESENT ||
		    (list->state == LIST_UNCHANGED && json_object_get(*digests, key) == NULL))
			(void)json_object_set_new(*digests, key,
			                          digest_list(inst, kinds[i], list->items));
	}
}

/* Without "enforce", pins only decide whether a tool is read-only. */
static bool depends_on_pins(const struct instance *inst, const struct catalog_entry *entry)
{
	const struct upstream_config *config = inst->upstream->config;

	if (config->enforces_pins)
		return entry->kind == CATALOG_TOOL || entry->kind == CATALOG_PROMPT;
	return config->pins != NULL && entry->kind == CATALOG_TOOL && entry->read_only;
}

static const json_t *listed_digests(const struct instance *inst, enum catalog_kind kind,
                                    enum mcp_generation generation)
{
	return json_object_get(inst->lists.digests[generation], catalog_kind_name(kind));
}

bool pinning_lacks_list(const struct instance *inst, const struct catalog_entry *entry,
                        enum mcp_generation generation)
{
	return depends_on_pins(inst, entry) &&
	       listed_digests(inst, entry->kind, generation) == NULL;
}

const char *pinning_find_refusal(const struct instance *inst, const struct catalog_entry *entry,
                                 enum mcp_generation generation)
{
	const struct upstream_config *config = inst->upstream->config;
	const json_t *listed;
	const json_t *pinned;

	if (!depends_on_pins(inst, entry))
		return NULL;
	listed = json_object_get(listed_digests(inst, entry->kind, generation), entry->name);
	pinned = pins_find(config->pins, entry->kind == CATALOG_TOOL ? PIN_TOOL : PIN_PROMPT,
	                   entry->name);
	if (json_array_size(listed) == 0 && config->enforces_pins)
		return "the server has not listed this definition, so it cannot be compared with "
		       "its pins";
	for (size_t i = 0; i < json_array_size(listed); i++) {
		if (is_pinned(pinned, json_array_get(listed, i)))
			continue;
		return config->enforces_pins
		           ? "the definition differs from its pins, and is withheld until an "
		             "operator has reviewed it"
		           : "the tool differs from its pins, and no longer counts as read-only; "
		             "send it again";
	}
	return NULL;
}
