/* Settings that other modules register. */
#include <assert.h>
#include <string.h>

#include "config/config_internal.h"

enum { SECTIONS_MAX = 32 };

static struct config_key all_keys[CONFIG_KEYS_MAX];
static const struct config_section *sections[SECTIONS_MAX];
static size_t offsets[SECTIONS_MAX + 1]; /* of each section in node_config.sections, and its end */
static size_t n_sections;

void config_register(const struct config_section *section)
{
	const size_t alignment = alignof(max_align_t);
	const size_t offset = offsets[n_sections];

	assert(n_sections < SECTIONS_MAX && offset + section->size <= CONFIG_SECTION_BYTES);
	assert(config_n_keys <= CONFIG_KEYS_MAX);
	sections[n_sections++] = section;
	offsets[n_sections] = (offset + section->size + alignment - 1) / alignment * alignment;
	memmove(all_keys, config_keys, config_n_keys * sizeof all_keys[0]);
	config_keys = all_keys;
	for (const struct config_key *key = section->keys; key->name != NULL; key++) {
		assert(config_n_keys < CONFIG_KEYS_MAX && key->offset < section->size);
		assert(config_find_key(key->name, strlen(key->name)) < 0);
		all_keys[config_n_keys] = *key;
		all_keys[config_n_keys++].offset += offsetof(struct node_config, sections) + offset;
	}
}

const void *config_section_values(const struct node_config *values,
                                  const struct config_section *section)
{
	size_t i = 0;

	while (i < n_sections && sections[i] != section)
		i++;
	assert(i < n_sections);
	return values->sections + offsets[i];
}

void config_check_sections(struct config *c)
{
	for (size_t i = 0; i < n_sections; i++) {
		const char *error = sections[i]->check == NULL
		                        ? NULL
		                        : sections[i]->check(c->values.sections + offsets[i]);

		if (error != NULL)
			config_report(c, DIAGNOSTIC_ERROR, "%s", error);
	}
}

static const void *find_value(const struct node_config *values, const char *name,
                              enum config_type type)
{
	const int k = config_find_key(name, strlen(name));

	assert(k >= 0 && config_keys[k].type == type);
	return (const char *)values + config_keys[k].offset;
}

const char *config_get_text(const struct node_config *values, const char *name)
{
	return find_value(values, name, CONFIG_STRING);
}

bool config_get_bool(const struct node_config *values, const char *name)
{
	return *(const bool *)find_value(values, name, CONFIG_BOOL);
}
