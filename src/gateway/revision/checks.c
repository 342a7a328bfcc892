#include "gateway/revision/checks.h"

#include <fnmatch.h>
#include <string.h>

#include "gateway/access/argument_warnings.h"
#include "gateway/access/rules.h"
#include "lib/base/spelling.h"
#include "upstream/config/config.h"
#include "upstream/config/entry.h"
#include "upstream/config/layout.h"
#include "upstream/signed_identity.h"

json_t *revision_server_names(json_t *servers)
{
	json_t *names = json_pack("[s]", ACCESS_OWN_PROVIDERS);
	const char *name;
	json_t *entry;

	json_object_foreach (upstream_config_entries(servers), name, entry) {
		if (!upstream_config_is_disabled(entry))
			(void)json_array_append_new(names, json_string(name));
	}
	return names;
}

enum status revision_check_size(enum revision_part part, const json_t *document,
                                struct error *error)
{
	const bool is_rules = part == REVISION_RULES;
	const size_t limit = is_rules ? REVISION_RULES_MAX : REVISION_SERVERS_MAX;
	const size_t size = json_dumpb(document, NULL, 0, JSON_COMPACT | JSON_ENCODE_ANY);

	if (size <= limit)
		return ST_OK;
	error_set(error, ST_LIMIT,
	          "the %s take %zu bytes as compact JSON, which exceeds the limit of %g MiB for a "
	          "revision",
	          is_rules ? "rules" : "servers", size, (double)limit / (1 << 20));
	error_set_fix(error, "%s",
	              is_rules ? "use patterns, or the groups of the identity provider"
	                       : "remove servers or pins");
	return ST_LIMIT;
}

const char *revision_check_sign_in(const json_t *rules, bool needs_sign_in_list)
{
	return needs_sign_in_list && json_object_get(rules, "signIn") == NULL
	           ? "add \"signIn\", because oidc_allow is not set"
	           : NULL;
}

json_t *revision_check_settings(json_t *servers, const json_t *rules, bool can_sign,
                                bool needs_sign_in_list)
{
	const char *sign_in_error = revision_check_sign_in(rules, needs_sign_in_list);
	json_t *texts = json_array();

	if (rules != NULL && sign_in_error != NULL)
		(void)json_array_append_new(texts, json_sprintf("rules: %s", sign_in_error));
	if (!can_sign && upstream_document_needs_signing(servers))
		(void)json_array_append_new(texts, json_string(IDENTITY_TOKEN_SETTINGS_MESSAGE));
	return texts;
}

static bool matches_server(const json_t *names, const char *pattern)
{
	for (size_t i = 0; i < json_array_size(names); i++) {
		if (fnmatch(pattern, json_string_value(json_array_get(names, i)), 0) == 0)
			return true;
	}
	return false;
}

/* Short and numbered names resemble each other on purpose. */
const char *revision_find_misspelled(json_t *servers, const char *pattern)
{
	const size_t len = strlen(pattern);
	const char *meant = NULL;
	const char *name;
	json_t *unused;

	if (len < 3 || strchr("0123456789", pattern[len - 1]) != NULL)
		return NULL;
	json_object_foreach (upstream_config_entries(servers), name, unused) {
		if (fnmatch(pattern, name, 0) == 0)
			return NULL;
		if (spelling_distance(pattern, name) <= 1)
			meant = name;
	}
	return strcmp(pattern, ACCESS_OWN_PROVIDERS) == 0 ? NULL : meant;
}

static void check_upstream_patterns(const json_t *patterns, size_t rule_number, json_t *servers,
                                    const json_t *names, json_t *warnings)
{
	for (size_t i = 0; i < json_array_size(patterns); i++) {
		const char *pattern = json_string_value(json_array_get(patterns, i));
		const bool excludes = pattern[0] == '!';
		json_auto_t *fix = NULL;
		const char *meant;

		if (matches_server(names, pattern + excludes))
			continue;
		meant = revision_find_misspelled(servers, pattern + excludes);
		if (meant != NULL)
			fix = json_sprintf("; did you mean \"%s%s\"?", excludes ? "!" : "", meant);
		(void)json_array_append_new(
		    warnings,
		    json_sprintf("rule %zu: \"%s\" in \"upstreams\" matches nothing%s", rule_number,
		                 pattern, fix == NULL ? "" : json_string_value(fix)));
	}
}

json_t *revision_check_rules(const json_t *rules, json_t *servers)
{
	const json_t *list = json_object_get(rules, "rules");
	json_auto_t *names = revision_server_names(servers);
	json_t *warnings = json_array();

	for (size_t i = 0; servers != NULL && i < json_array_size(list); i++)
		check_upstream_patterns(json_object_get(json_array_get(list, i), "upstreams"),
		                        i + 1, servers, names, warnings);
	argument_warnings_add(rules, names, warnings);
	return warnings;
}
