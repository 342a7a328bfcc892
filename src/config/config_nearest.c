/* Diagnoses misspelled setting names. */
#include <fnmatch.h>
#include <string.h>

#include "config/config_internal.h"
#include "lib/base/array.h"
#include "lib/base/spelling.h"
#include "lib/base/text.h"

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

/* Return the variable that is word followed by _FILE, or NULL. */
static const char *find_file_variable(const char *word)
{
	const size_t len = strlen(word);

	for (size_t i = 0; i < config_n_keys; i++) {
		const char *name = key_env(i);

		if (name != NULL && text_starts_with(name, word) &&
		    strcmp(name + len, "_FILE") == 0)
			return name;
	}
	return NULL;
}

const char *config_nearest_env(const char *word)
{
	static const char prefix[] = "ERLMCP_";
	const char *found = find_file_variable(word);

	if (found == NULL)
		found = spelling_nearest(word, key_env, config_n_keys);
	/* Some variables have no ERLMCP_ prefix, and users may add it by mistake. */
	if (found == NULL && strncmp(word, prefix, sizeof prefix - 1) == 0)
		found = spelling_nearest(word + sizeof prefix - 1, key_env, config_n_keys);
	return found;
}

const char *config_nearest_kernel(const char *word)
{
	return spelling_nearest(word, key_kernel, config_n_keys);
}

/* Kubernetes injects these for each service, and so for any whose name starts with "erlmcp". */
static bool is_service_link(const char *name, const char *value)
{
	static const char patterns[] = "*_@(SERVICE_HOST|SERVICE_PORT?(_*)|"
	                               "PORT_+([0-9])_@(TCP|UDP|SCTP)?(_PROTO|_PORT|_ADDR))";

	if (fnmatch(patterns, name, FNM_EXTMATCH) == 0)
		return true;
	return fnmatch("*_PORT", name, 0) == 0 &&
	       fnmatch("@(tcp|udp|sctp)://*", value, FNM_EXTMATCH) == 0;
}

bool config_is_unknown_variable(const char *name, const char *value)
{
	/* The programs, the manual, the scripts and the Compose files use these. */
	static const char *const not_settings[] = {
	    "ERLMCP_CONTAINER",     "ERLMCP_DIR",          "ERLMCP_INSTALLING", "ERLMCP_KEY",
	    "ERLMCP_NAMESPACE",     "ERLMCP_NETWORK",      "ERLMCP_OBSERVER",   "ERLMCP_POD",
	    "ERLMCP_PORT",          "ERLMCP_PROGRAM",      "ERLMCP_ROOT",       "ERLMCP_SCALE_WAIT",
	    "ERLMCP_SKIP_HANDOVER", "ERLMCP_STATEFUL_SET", "ERLMCP_SYS_CONFIG", "ERLMCP_VERSION",
	    "ERLMCP_VICTIM",        "ERLMCP_VM_ARGS"};

	if (!text_starts_with(name, "ERLMCP_") || value[0] == '\0' || config_find_env(name) >= 0)
		return false;
	for (size_t i = 0; i < ARRAY_LEN(not_settings); i++) {
		if (strcmp(name, not_settings[i]) == 0)
			return false;
	}
	return !is_service_link(name, value);
}
