#include "config/removed.h"

#include <ctype.h>
#include <string.h>

#include "config/config_internal.h"
#include "lib/base/spelling.h"

/* Each row has either a replacement or a reason. A name with a replacement prevents the node from
 * starting, because its value may restrict access. Give a reason only if ignoring every value of
 * the setting is safe. */
static const struct removed_setting {
	const char *name;
	const char *replacement;
	const char *ignored_because;
} removed_settings[] = {
    {"audit_interval", .replacement = "consistency_check_interval"},
    {"http_connections", .replacement = "http_max_connections"},
    {"hung_after", .replacement = "liveness_stall_timeout"},
    {"mcp_config", .replacement = "mcp_servers_file"},
    {"mcp_file", .replacement = "mcp_tools_file"},
    {"mcp_hosts", .replacement = "mcp_allowed_hosts"},
    {"mcp_open", .replacement = "mcp_allow_anonymous"},
    {"mcp_session_time", .replacement = "mcp_session_idle_timeout"},
    {"member_silence_ms", .replacement = "peer_idle_timeout_ms"},
    {"client_interface", .ignored_because = "the client channel no longer exists"},
    {"client_port", .ignored_because = "the client channel no longer exists"},
    {"mcp_admin_tools", .ignored_because = "the administration tools no longer exist"},
    {"mcp_admin_tools_write", .ignored_because = "the administration tools no longer exist"},
    {"mcp_operator", .ignored_because = "the administration tools no longer exist"},
    {"mcp_operator_changes", .ignored_because = "the administration tools no longer exist"},
    {"mcp_skills", .ignored_because = "only upstreams provide skills"},
    {"reads", .ignored_because = "all reads are confirmed"},
};

enum spelling { SPELLING_KEY, SPELLING_OPTION, SPELLING_VARIABLE, SPELLINGS };

static char upper_case(char c)
{
	return (char)toupper((unsigned char)c);
}

static void spell_key(const char *key, enum spelling spelling, char ret[SPELLING_WORD_MAX + 1])
{
	config_snprintf(ret, SPELLING_WORD_MAX + 1, "%s%s",
	                spelling == SPELLING_VARIABLE ? "ERLMCP_" : "", key);
	for (char *c = ret; *c != '\0'; c++) {
		if (spelling == SPELLING_VARIABLE)
			*c = upper_case(*c);
		else if (spelling == SPELLING_OPTION && *c == '_')
			*c = '-';
	}
}

static const struct removed_setting *find_removed(const char *name, enum spelling *ret_spelling)
{
	char spelled[SPELLING_WORD_MAX + 1];

	for (size_t i = 0; i < sizeof removed_settings / sizeof removed_settings[0]; i++) {
		for (enum spelling spelling = 0; spelling < SPELLINGS; spelling++) {
			spell_key(removed_settings[i].name, spelling, spelled);
			if (strcmp(name, spelled) == 0) {
				*ret_spelling = spelling;
				return &removed_settings[i];
			}
		}
	}
	return NULL;
}

bool config_is_removed(const char *name)
{
	enum spelling spelling;

	return find_removed(name, &spelling) != NULL;
}

bool config_report_removed(struct config *c, const char *name, const char *location)
{
	enum spelling spelling = SPELLING_KEY;
	const struct removed_setting *setting = find_removed(name, &spelling);
	char replacement[SPELLING_WORD_MAX + 1];

	if (setting == NULL)
		return false;
	if (setting->replacement == NULL) {
		config_report(c, DIAGNOSTIC_WARNING, "%s (%s) is ignored, because %s; remove it",
		              name, location, setting->ignored_because);
		return true;
	}
	spell_key(setting->replacement, spelling, replacement);
	config_report(c, DIAGNOSTIC_ERROR, "%s (%s) is no longer accepted; rename it to %s", name,
	              location, replacement);
	return true;
}
