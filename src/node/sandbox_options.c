#include "node/sandbox_options.h"

#include <fnmatch.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "upstream/sandbox/host_paths.h"
#include "upstream/sandbox/sandbox.h"

bool sandbox_is_default(const struct node_config *config)
{
	return config->upstream_sandbox == UPSTREAM_SANDBOX_ON ||
	       (config->upstream_sandbox == UPSTREAM_SANDBOX_AUTO && !config->local);
}

/* Any setting that names a file is protected, so that a new one cannot be forgotten. The exceptions
 * are public, as is a CA bundle that upstreams may need too, or mean another file to each process.
 */
static bool is_private_path(const struct config_key *key, const char *value)
{
	if (key->secret || value[0] == '\0' ||
	    fnmatch("/dev/@(std*|null|fd/*)", value, FNM_EXTMATCH) == 0 ||
	    fnmatch("*_ca?(_*)", key->name, FNM_EXTMATCH) == 0)
		return false;
	return fnmatch("*_@(file|dir|log)", key->name, FNM_EXTMATCH) == 0 ||
	       (key->max == CONFIG_PATH_MAX && access(value, F_OK) == 0);
}

static void add_path(json_t *paths, const char *dir, const char *name)
{
	char path[2 * CONFIG_PATH_MAX];

	if (dir == NULL || dir[0] == '\0')
		return;
	(void)snprintf(path, sizeof path, "%s%s", dir, name);
	(void)json_array_append_new(paths, json_string_nocheck(path));
}

/* `erlmcp init` writes a node's directory beside the CA and those of the other nodes. They must
 * stay hidden if the whole deployment is moved, which outdates its CREDENTIALS_DIRECTORY. If only
 * some of the directories are copied to a host, there is no marker, but there can be keys. */
static void add_deployment(json_t *paths, const char *node_dir)
{
	char marker[CONFIG_PATH_MAX + 16];
	char copy[CONFIG_PATH_MAX];
	const char *deployment;

	if (node_dir == NULL || node_dir[0] == '\0')
		return;
	(void)snprintf(copy, sizeof copy, "%s", node_dir);
	deployment = dirname(copy);
	add_path(paths, deployment, "/haproxy/mcp.pem.key");
	add_path(paths, deployment, "/ca/ca.key");
	(void)snprintf(marker, sizeof marker, "%s/erlmcp-hosts", deployment);
	if (access(marker, F_OK) == 0 && !host_path_is_general(deployment, getenv("HOME")))
		add_path(paths, deployment, "");
}

void sandbox_options_init(const struct node_config *config, struct upstream_sandbox_options *ret)
{
	json_t *paths = json_array();

	/* The cookie and the token can be in any of the sources of settings. */
	add_path(paths, getenv("HOME"), "/.erlang.cookie");
	add_path(paths, "/etc/erlmcp", "/erlmcp.env");
	add_path(paths, getenv("ERLMCP_DIR"), "/erlmcp.env");
	add_path(paths, config->root_dir, "/etc/erlmcp.env");
	add_path(paths, getenv("CREDENTIALS_DIRECTORY"), "");
	add_path(paths, getenv("ERLMCP_VM_ARGS"), "");
	add_path(paths, getenv("ERLMCP_SYS_CONFIG"), "");
	add_path(paths, config->root_dir, "/etc/vm.args");
	add_path(paths, config->root_dir, "/etc/sys.config");
	add_path(paths, config->root_dir, "/releases");
	add_deployment(paths, getenv("ERLMCP_DIR"));
	for (size_t i = 0; i < config_n_keys; i++) {
		const char *value = (const char *)config + config_keys[i].offset;

		if (config_keys[i].type == CONFIG_STRING && is_private_path(&config_keys[i], value))
			add_path(paths, value, "");
	}
	*ret =
	    (struct upstream_sandbox_options){.by_default = sandbox_is_default(config),
	                                      .abi = sandbox_abi(config->upstream_sandbox_abi_max),
	                                      .node = config->node_name,
	                                      .data_dir = config->data_dir,
	                                      .homes = config->upstream_home_dir,
	                                      .protected_paths = paths};
	ret->problem = sandbox_host_problem(ret->abi);
}
