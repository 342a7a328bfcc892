#include "cmd/erlmcp/upstream_command.h"

#include <stdio.h>
#include <string.h>

#include "node/cli/cli.h"
#include "node/cli/options.h"

/* Return true if arg looks like a package or script name, rather than an option or inline code as
 * in "node -e". */
static bool is_package_name(const char *arg)
{
	enum { NAME_MAX_BYTES = 100 };
	const size_t len = strlen(arg);

	return arg[0] != '-' && len <= NAME_MAX_BYTES &&
	       strspn(arg,
	              "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789@/._-+:") ==
	           len;
}

/* Derive the server's name for the log: the package or script that the command runs, or else the
 * command itself. */
static const char *derive_server_name(const char *const *words, size_t n)
{
	const char *arg = words[0];
	const char *slash;

	for (size_t i = 1; i < n && arg == words[0]; i++) {
		if (is_package_name(words[i]))
			arg = words[i];
	}
	slash = strrchr(arg, '/');
	return slash == NULL || slash[1] == '\0' ? arg : slash + 1;
}

/* Build an "mcpServers" document with this command as its only server and no name prefix. Returns
 * NULL if an argument is not valid UTF-8. */
static json_t *build_servers_json(const char *const *words, size_t n)
{
	json_t *args = json_array();

	for (size_t i = 1; i < n; i++)
		(void)json_array_append_new(args, json_string(words[i]));
	if (json_array_size(args) + 1 < n) {
		json_decref(args);
		return NULL;
	}
	return json_pack("{s:{s:{s:s, s:o, s:s, s:b}}}", "mcpServers", derive_server_name(words, n),
	                 "command", words[0], "args", args, "prefix", "", "expand", false);
}

int upstream_command_parse(const struct cli *c, json_t **ret)
{
	const char *problem = "the command must be UTF-8";

	*ret = NULL;
	if (c->n_args == 0)
		return CLI_OK;
	if (cli_has_option(c, "--config"))
		problem = "give either --config FILE or -- COMMAND, not both";
	else
		*ret = build_servers_json(c->args, c->n_args);
	if (*ret != NULL)
		return CLI_OK;
	(void)fprintf(stderr, "erlmcp: %s\n", problem);
	return CLI_USAGE;
}
