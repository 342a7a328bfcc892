/* `erlmcp serve`: exposes MCP servers at one local URL, with no configuration file or secret
 * required. This file starts and stops the local cluster; the nodes run the servers and log their
 * status. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/address.h"
#include "cli/cli.h"
#include "cmd/erlmcp/local_cluster.h"
#include "cmd/erlmcp/local_config.h"
#include "cmd/erlmcp/main.h"
#include "cmd/erlmcp/serve_nodes.h"

enum { POLL_MS = 20 }; /* interval for checking whether the node is listening */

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
static const char *derive_server_name(int argc, char **argv)
{
	const char *arg = argv[0];
	const char *slash;

	for (int i = 1; i < argc && arg == argv[0]; i++) {
		if (is_package_name(argv[i]))
			arg = argv[i];
	}
	slash = strrchr(arg, '/');
	return slash == NULL || slash[1] == '\0' ? arg : slash + 1;
}

/* Build an "mcpServers" document with this command as its only server and no name prefix. Returns
 * NULL if an argument is not valid UTF-8. */
static json_t *build_servers_json(int argc, char **argv)
{
	json_t *args = json_array();

	for (int i = 1; i < argc; i++)
		(void)json_array_append_new(args, json_string(argv[i]));
	if (json_array_size(args) + 1 < (size_t)argc) {
		json_decref(args);
		return NULL;
	}
	return json_pack("{s:{s:{s:s, s:o, s:s, s:b}}}", "mcpServers",
	                 derive_server_name(argc, argv), "command", argv[0], "args", args, "prefix",
	                 "", "expand", false);
}

static void print_banner(const char *url)
{
	(void)printf(
	    "Serving MCP at %s\n\n"
	    "  Claude Code    claude mcp add --transport http erlmcp %s\n"
	    "  Cursor         {\"mcpServers\": {\"erlmcp\": {\"url\": \"%s\"}}}\n"
	    "  VS Code        {\"servers\": {\"erlmcp\": {\"type\": \"http\", \"url\": \"%s\"}}}\n"
	    "  others         {\"mcpServers\": {\"erlmcp\": {\"command\": \"erlmcp\", \"args\": "
	    "[\"stdio\", \"--connect\", \"%s\"]}}}\n\n"
	    "Tools appear as each server starts. See %.*s/ for status. Press Ctrl-C to stop.\n",
	    url, url, url, url, url, (int)(strrchr(url, '/') - url), url);
	(void)fflush(stdout);
}

static bool is_listening(unsigned port)
{
	const union address address = address_loopback(1, (uint16_t)port);
	const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	const bool connected = connect(fd, &address.any, address_len(&address)) == 0;

	(void)close(fd);
	return connected;
}

/* Wait until a termination signal arrives or the node exits. Returns the exit code. */
static int serve_single_node(struct local_cluster *cluster, unsigned port)
{
	const struct timespec poll_interval = {0, POLL_MS * 1000000L};
	bool banner_printed = false;
	sigset_t signals;
	int code = CLI_OK;
	int signum = 0;

	(void)sigemptyset(&signals);
	(void)sigaddset(&signals, SIGINT);
	(void)sigaddset(&signals, SIGTERM);
	(void)sigaddset(&signals, SIGHUP);
	(void)sigaddset(&signals, SIGCHLD);
	(void)sigprocmask(SIG_BLOCK, &signals, NULL);
	while (signum <= 0 || signum == SIGCHLD) {
		if (local_cluster_poll_exit(cluster, &code)) {
			(void)fprintf(stderr, "erlmcp: the node exited (exit code %d)\n", code);
			return code;
		}
		if (!banner_printed && is_listening(port)) {
			print_banner(cluster->url);
			banner_printed = true;
		}
		signum = banner_printed ? sigwaitinfo(&signals, NULL)
		                        : sigtimedwait(&signals, NULL, &poll_interval);
	}
	local_cluster_stop(cluster);
	return CLI_OK;
}

/* Return the configured or default HTTP port, so that the URL stays the same between runs. */
static unsigned preferred_port(struct cli *c)
{
	const unsigned port =
	    cli_load_config(c, CLI_LOAD_CONNECT) == CLI_OK ? c->config.values.http_port : 0;

	config_close(&c->config);
	return port;
}

/* Parse the option-value pairs before "--". Returns false if one is unknown or invalid. */
static bool parse_options(int argc, char **argv, struct local_cluster_config *config,
                          char **ret_file)
{
	for (int i = 0; i < argc; i += 2) {
		if (i + 1 == argc)
			return false;
		if (strcmp(argv[i], "--config") == 0)
			*ret_file = argv[i + 1];
		else if (strcmp(argv[i], "--state") == 0)
			config->default_state = argv[i + 1];
		else if (strcmp(argv[i], "--nodes") == 0 && argv[i + 1][0] >= '1' &&
		         argv[i + 1][0] <= '0' + LOCAL_NODES_MAX && argv[i + 1][1] == '\0')
			config->n_nodes = (unsigned)(argv[i + 1][0] - '0');
		else
			return false;
	}
	return true;
}

static int usage(void)
{
	(void)fprintf(
	    stderr,
	    "usage: erlmcp serve [--nodes 1..%d] [--state STATE] --config FILE\n"
	    "       erlmcp serve [--nodes 1..%d] [--state STATE] -- COMMAND [ARGUMENT...]\n",
	    LOCAL_NODES_MAX, LOCAL_NODES_MAX);
	return CLI_USAGE;
}

static int run_local_cluster(struct cli *c, struct local_cluster_config *config)
{
	struct local_cluster cluster = {0};
	unsigned port;
	int code;

	config->http_port = preferred_port(c);
	code = local_cluster_start(c, config, &cluster);
	if (code == CLI_OK && config->n_nodes == 1) {
		code = serve_single_node(&cluster, c->config.values.http_port);
	} else if (code == CLI_OK) {
		port = config->http_port == 0 ? 0 : local_reserve_port(1, config->http_port);
		code = serve_nodes(&cluster, port == 0 ? local_reserve_port(1, 0) : port,
		                   print_banner);
	}
	config_close(&c->config);
	return code;
}

int run_serve(struct cli *c, int argc, char **argv)
{
	struct local_cluster_config config = {.name = "serve", .log_level = "notice", .n_nodes = 1};
	char servers_option[] = "--mcp-servers-file";
	char *file = NULL;
	int n_option_args = 0;
	int code;

	while (n_option_args < argc && strcmp(argv[n_option_args], "--") != 0)
		n_option_args++;
	if (!parse_options(n_option_args, argv, &config, &file) ||
	    (file == NULL) != (n_option_args + 1 < argc) || c->n_options + 2 > CLI_OPTIONS_MAX)
		return usage();
	if (file != NULL) {
		c->options[c->n_options++] = servers_option;
		c->options[c->n_options++] = file;
	} else {
		config.servers =
		    build_servers_json(argc - n_option_args - 1, argv + n_option_args + 1);
		if (config.servers == NULL) {
			(void)fprintf(stderr, "erlmcp: the command must be UTF-8\n");
			return CLI_USAGE;
		}
	}
	code = run_local_cluster(c, &config);
	json_decref(config.servers);
	return code;
}
