#include "upstream/document.h"

#include <stdio.h>
#include <string.h>

#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/layout.h"
#include "upstream/config/literals.h"
#include "upstream/config/secret_mask.h"
#include "upstream/config/variables.h"
#include "upstream/core/state.h"

enum status upstream_document_check(json_t *document, char reason[UPSTREAM_REASON_MAX])
{
	const struct upstream_set set = {.ops.log = upstream_discard_log};
	struct upstream_file *file = upstream_file_new(&set, "");
	enum status st;
	const char *name;
	json_t *value;

	upstream_file_assign(file, document);
	st = upstream_file_parse(file, reason);
	json_object_foreach (file->skipped, name, value) {
		if (st == ST_OK && skipped_status(value) == ST_INVALID)
			st = upstream_file_reject(file, name, skipped_reason(value), reason);
	}
	json_object_foreach (file->invalid_tool_sets, name, value) {
		if (st == ST_OK)
			st = upstream_file_reject(file, name, json_string_value(value), reason);
	}
	upstream_file_free(file);
	return st;
}

bool upstream_document_has_literals(json_t *document)
{
	json_auto_t *secrets = secret_mask_find_secrets(document, NULL);
	const char *name;
	json_t *entry;

	json_object_foreach (upstream_config_entries(document), name, entry) {
		if (literals_occur(entry))
			return true;
	}
	return json_array_size(secrets) > 0;
}

bool upstream_document_equal(json_t *one, json_t *other)
{
	void *at = json_object_iter(upstream_config_entries(other));
	const char *name;
	json_t *entry;

	if (json_equal(one, other) != 1)
		return false;
	json_object_foreach (upstream_config_entries(one), name, entry) {
		if (strcmp(name, json_object_iter_key(at)) != 0)
			return false;
		at = json_object_iter_next(upstream_config_entries(other), at);
	}
	return true;
}

bool upstream_document_same_entry(const json_t *one, const json_t *other, const char *name)
{
	const json_t *first = json_object_get(upstream_config_entries(one), name);
	const json_t *second = json_object_get(upstream_config_entries(other), name);
	json_auto_t *first_defaults = variables_input_defaults(one, first);
	json_auto_t *second_defaults = variables_input_defaults(other, second);

	return (first == NULL && second == NULL) ||
	       (json_equal(first, second) == 1 && json_equal(first_defaults, second_defaults) == 1);
}
