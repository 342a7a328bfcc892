/* Diagnoses misspelled setting names. */
#include <string.h>
#include <strings.h>

#include "config/config_internal.h"
#include "lib/base/spelling.h"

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
