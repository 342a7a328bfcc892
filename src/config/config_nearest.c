/* Diagnoses unknown setting names: misspellings and former names. */
#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "config/config_internal.h"
#include "lib/base/spelling.h"

static const struct {
	const char *former;
	const char *current;
} renamed[] = {
    {"audit_interval", "consistency_check_interval"},
    {"http_connections", "http_max_connections"},
    {"hung_after", "liveness_stall_timeout"},
    {"mcp_config", "mcp_servers_file"},
    {"mcp_file", "mcp_tools_file"},
    {"mcp_hosts", "mcp_allowed_hosts"},
    {"mcp_open", "mcp_allow_anonymous"},
    {"mcp_operator", "mcp_admin_tools"},
    {"mcp_operator_changes", "mcp_admin_tools_write"},
    {"mcp_session_time", "mcp_session_idle_timeout"},
    {"member_silence_ms", "peer_idle_timeout_ms"},
};

/* Settings of the client channel. Ignoring them opens nothing, so they do not prevent a start. */
static const char *const retired[] = {"client_port", "client_interface"};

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

static void report_read_mode(struct config *c, const char *name, const char *value,
                             const char *location)
{
	if (value != NULL && strcasecmp(value, "confirmed") == 0)
		config_report(c, DIAGNOSTIC_WARNING,
		              "%s (%s) is ignored, because all reads are confirmed; remove it",
		              name, location);
	else
		config_report(
		    c, DIAGNOSTIC_ERROR,
		    "%s (%s): lease reads were replaced by confirmed reads, which need no "
		    "setting; remove it",
		    name, location);
}

bool config_is_retired(const char *name)
{
	char spelled[SPELLING_WORD_MAX + 1];

	for (size_t i = 0; i < sizeof retired / sizeof retired[0]; i++) {
		for (enum spelling spelling = 0; spelling < SPELLINGS; spelling++) {
			spell_key(retired[i], spelling, spelled);
			if (strcmp(name, spelled) == 0)
				return true;
		}
	}
	return false;
}

bool config_report_former_name(struct config *c, const char *name, const char *value,
                               const char *location)
{
	char spelled[SPELLING_WORD_MAX + 1];

	if (strcmp(name, "reads") == 0 || strcmp(name, "ERLMCP_READS") == 0) {
		report_read_mode(c, name, value, location);
		return true;
	}
	if (config_is_retired(name)) {
		config_report(
		    c, DIAGNOSTIC_WARNING,
		    "%s (%s) is ignored, because the client channel no longer exists; remove it",
		    name, location);
		return true;
	}
	for (size_t i = 0; i < sizeof renamed / sizeof renamed[0]; i++) {
		for (enum spelling spelling = 0; spelling < SPELLINGS; spelling++) {
			spell_key(renamed[i].former, spelling, spelled);
			if (strcmp(name, spelled) != 0)
				continue;
			spell_key(renamed[i].current, spelling, spelled);
			config_report(c, DIAGNOSTIC_ERROR,
			              "%s (%s) is no longer accepted; rename it to %s", name,
			              location, spelled);
			return true;
		}
	}
	return false;
}

static const char *key_name(size_t i)
{
	return config_keys[i].name;
}

static const char *key_env(size_t i)
{
	return config_keys[i].env;
}

static const char *key_kernel(size_t i)
{
	return config_keys[i].kernel;
}

const char *config_nearest_key(const char *word)
{
	char name[SPELLING_WORD_MAX + 1];

	config_snprintf(name, sizeof name, "%s", word);
	for (char *c = name; *c != '\0'; c++) {
		if (*c == '-')
			*c = '_';
	}
	return spelling_nearest(name, key_name, config_n_keys);
}

const char *config_nearest_env(const char *word)
{
	static const char prefix[] = "ERLMCP_";
	const char *found = spelling_nearest(word, key_env, config_n_keys);

	/* Some variables have no ERLMCP_ prefix, and users may add it by mistake. */
	if (found == NULL && strncmp(word, prefix, sizeof prefix - 1) == 0)
		found = spelling_nearest(word + sizeof prefix - 1, key_env, config_n_keys);
	return found;
}

const char *config_nearest_kernel(const char *word)
{
	return spelling_nearest(word, key_kernel, config_n_keys);
}

enum config_severity config_unknown_severity(const char *word)
{
	static const char *const access_keys[] = {"mcp_token",      "mcp_allowed_hosts",
	                                          "mcp_hosts",      "http_interface",
	                                          "dist_interface", "mcp_api_keys"};

	if (strncasecmp(word, "oauth_", 6) == 0 || strncasecmp(word, "oidc_", 5) == 0)
		return DIAGNOSTIC_ERROR;
	for (size_t i = 0; i < sizeof access_keys / sizeof access_keys[0]; i++) {
		/* The prefix test catches variants such as mcp_token_file. */
		if (spelling_distance(word, access_keys[i]) <= 2 ||
		    strncasecmp(word, access_keys[i], strlen(access_keys[i])) == 0)
			return DIAGNOSTIC_ERROR;
	}
	return DIAGNOSTIC_WARNING;
}
