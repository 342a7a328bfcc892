#include "gateway/revision/requirements.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "replication/store/store.h"
#include "upstream/config/layout.h"

static bool has_key(const json_t *item, const char *key)
{
	const json_t *value = json_object_get(item, key);

	return value != NULL && !json_is_null(value);
}

static bool has_header_variable(const json_t *entry, const char *variable)
{
	const char *name;
	json_t *value;

	json_object_foreach (json_object_get(entry, "headers"), name, value) {
		if (json_is_string(value) && strstr(json_string_value(value), variable) != NULL)
			return true;
	}
	return false;
}

static const struct requirement {
	const char *setting;
	/* item is an entry of the servers or a rule, depending on part. */
	bool (*is_used)(const json_t *item, const char *setting);
	enum revision_part part;
	uint32_t state_version;
	const char *release; /* the first that supports state_version */
} requirements[] = {
    {"trustHints", has_key, REVISION_SERVERS, STATE_VERSION_TOOL_CONTROL, "0.6.0"},
    {"pins", has_key, REVISION_SERVERS, STATE_VERSION_TOOL_CONTROL, "0.6.0"},
    {"policy", has_key, REVISION_SERVERS, STATE_VERSION_TOOL_CONTROL, "0.6.0"},
    {"${user:jwt}", has_header_variable, REVISION_SERVERS, STATE_VERSION_TOOL_CONTROL, "0.6.0"},
    {"arguments", has_key, REVISION_RULES, STATE_VERSION_TOOL_CONTROL, "0.6.0"},
};

enum { PLACE_MAX = 80 };

static bool find_upstream_using(const struct requirement *requirement, const json_t *servers,
                                char ret_place[PLACE_MAX])
{
	json_t *entries = upstream_config_entries(servers);
	const char *name;
	json_t *entry;

	json_object_foreach (entries, name, entry) {
		if (requirement->is_used(entry, requirement->setting)) {
			(void)snprintf(ret_place, PLACE_MAX, "upstream \"%.64s\"", name);
			return true;
		}
	}
	return false;
}

static bool find_rule_using(const struct requirement *requirement, const json_t *rules,
                            char ret_place[PLACE_MAX])
{
	const json_t *list = json_object_get(rules, "rules");

	for (size_t i = 0; i < json_array_size(list); i++) {
		if (requirement->is_used(json_array_get(list, i), requirement->setting)) {
			(void)snprintf(ret_place, PLACE_MAX, "rule %zu", i + 1);
			return true;
		}
	}
	return false;
}

bool revision_requirements_met(enum revision_part part, const json_t *document,
                               uint32_t state_version, char error[REQUIREMENT_ERROR_MAX])
{
	for (size_t i = 0; i < sizeof requirements / sizeof requirements[0]; i++) {
		const struct requirement *requirement = &requirements[i];
		char place[PLACE_MAX];

		if (requirement->part != part || requirement->state_version <= state_version)
			continue;
		if (part == REVISION_SERVERS ? find_upstream_using(requirement, document, place)
		                             : find_rule_using(requirement, document, place)) {
			(void)snprintf(
			    error, REQUIREMENT_ERROR_MAX,
			    "\"%s\" in %s needs state version %" PRIu32
			    " to be enforced by every member, but the cluster has version %" PRIu32
			    "; upgrade every member to %s and unset state_version_max, or "
			    "remove the setting",
			    requirement->setting, place, requirement->state_version, state_version,
			    requirement->release);
			return false;
		}
	}
	return true;
}
