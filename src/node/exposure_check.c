#include "node/exposure_check.h"

#include <stdio.h>

#include "config/config.h"
#include "lib/base/json_text.h"
#include "lib/os/lockfile.h"
#include "node/feature/problems.h"
#include "node/sandbox_options.h"
#include "upstream/check.h"
#include "upstream/config/secret_mask.h"
#include "upstream/document.h"

#define LITERALS_FIX "use ${VARIABLES} or set secrets_key_file"

static bool has_secrets_key(const struct node_config *config)
{
	return config_get_text(config, "secrets_key_file")[0] != '\0';
}

/* Returns whether there are any. */
static bool warn_about_secrets(const struct config_problems *problems, json_t *servers,
                               const char *consequence)
{
	json_auto_t *places = secret_mask_find_secrets(servers, NULL);
	char message[CONFIG_MESSAGE_MAX];

	for (size_t i = 0; i < json_array_size(places); i++) {
		(void)snprintf(message, sizeof message,
		               "%.512s is a literal value that may be a secret, %s",
		               json_string_value(json_array_get(places, i)), consequence);
		config_problems_add(problems, PROBLEM_WARNING, 0, message);
	}
	return json_array_size(places) > 0;
}

static bool warn_about_secrets_in_file(const struct config_problems *problems, json_t *servers)
{
	return warn_about_secrets(problems, servers,
	                          "so `erlmcp-admin apply` and Helm refuse to store it");
}

void exposure_check_file(json_t *list, const struct node_config *config, json_t *servers)
{
	const struct config_problems problems = {list, "mcp_servers_file", config->mcp_servers_file,
	                                         LITERALS_FIX};

	/* A single node can follow its file for good. */
	if (config->quorum_size == 1 || has_secrets_key(config))
		return;
	if (!warn_about_secrets_in_file(&problems, servers) &&
	    upstream_document_has_literals(servers))
		config_problems_add(
		    &problems, PROBLEM_WARNING, 0,
		    "literal values keep this file from becoming the first revision by itself");
}

/* A service can have its own mount of /proc, so the node's counts, and not that of this command. */
static void check_arguments(const struct config_problems *problems,
                            const struct node_config *config, json_t *servers)
{
	struct upstream_set_options options = {.local = config->local,
	                                       .default_state = config->default_state};
	AUTO_ERROR_LIST errors = {0};
	pid_t node;

	if (lockfile_holder(config->data_dir, &node) != ST_OK)
		node = 0;
	sandbox_options_init(config, &options.sandbox);
	upstream_check_arguments(config->mcp_servers_file, servers, NULL, &options, node, &errors);
	config_problems_add_errors(problems, &errors);
	json_decref(options.sandbox.protected_paths);
}

void exposure_check_in_force(json_t *list, const struct node_config *config, json_t *servers,
                             const char *revision)
{
	const struct config_problems problems = {
	    list, "mcp_servers_file", revision != NULL ? revision : config->mcp_servers_file,
	    LITERALS_FIX};

	if (!json_is_object(servers))
		return;
	check_arguments(&problems, config, servers);
	if (has_secrets_key(config))
		return;
	if (revision != NULL)
		(void)warn_about_secrets(&problems, servers,
		                         "and is stored unencrypted. It stays in force, but "
		                         "`erlmcp-admin apply` refuses a new value");
	else if (config->quorum_size == 1) /* otherwise, exposure_check_file() has warned */
		(void)warn_about_secrets_in_file(&problems, servers);
}
