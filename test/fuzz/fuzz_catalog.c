/* Fuzz the way from an upstream's list to the catalog, with filters, pins and the repair of
 * definitions. Each line of the input is an item, which is offered to every kind of list. */
#include <assert.h>

#include "mcp/definition.h"
#include "mcp/payload.h"
#include "upstream/catalog/entries.h"
#include "upstream/catalog/list_notes.h"
#include "upstream/catalog/mismatches.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"

#include "lines.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int64_t get_time_us(void *arg)
{
	(void)arg;
	return 1;
}

static void assert_json_object(const struct catalog_text *text)
{
	json_auto_t *parsed = payload_new(buf_view(&text->json));

	assert(payload_is_object(parsed));
	assert(text->name_offset < text->json.len);
}

static void check_entries(const struct catalog *catalog, enum catalog_kind kind)
{
	for (size_t i = 0; i < catalog_count(catalog, kind); i++) {
		const struct catalog_entry *entry = catalog_at(catalog, kind, i);

		assert(catalog_find(catalog, kind, entry->name) == entry);
		assert(kind == CATALOG_SKILL || definition_check(entry->definition) == NULL);
		assert_json_object(&entry->text);
		if (entry->session_text.json.len > 0)
			assert_json_object(&entry->session_text);
	}
}

static void check_list(struct upstream *up, enum catalog_kind kind, struct bytes_view input)
{
	json_auto_t *notes = json_object();
	json_auto_t *lines = json_object();
	struct catalog *catalog = catalog_new();

	while (input.len > 0) {
		json_auto_t *opaque = payload_new(next_line(&input));
		json_auto_t *item = payload_expand(opaque, PAYLOAD_DEPTH_MAX - 2);

		if (item != NULL)
			upstream_add_entry(up, catalog, kind, item, (struct list_origin){0}, notes);
	}
	check_entries(catalog, kind);
	catalog_free(catalog);
	list_notes_format(notes, "list", lines);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct upstream_set set = {.ops.now_us = get_time_us};
	char name[] = "server";
	json_auto_t *entry =
	    json_pack("{s:[s], s:[s]}", "readOnly", "r*", "resources", "!doc://x*");
	struct upstream_config config = {.name = name, .entry = entry};
	struct upstream up = {.set = &set, .config = &config};

	if (size % 2 == 1)
		(void)json_object_set_new(entry, "pins",
		                          json_pack("{s:b, s:{}}", "enforce", false, "tools"));
	upstream_config_read_plain_settings(&config);
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++)
		check_list(&up, kind, (struct bytes_view){data, size});
	mismatches_clear(&up);
	return 0;
}
