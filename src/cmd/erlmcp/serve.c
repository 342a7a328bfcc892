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

enum { LOOK_MS = 20 }; /* interval for checking whether the node is listening */

/* Return true if arg looks like a package or script name, rather than an option or inline code as
 * in "node -e". */
static bool is_name(const char *word)
{
	enum { NAME_MAX_BYTES = 100 };
	const size_t len = strlen(word);

	return word[0] != '-' && len <= NAME_MAX_BYTES &&
	       strspn(word,
	              "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789@/._-+:") ==
	           len;
}

/* Derive the server's name for the log: the package or script that the command runs, or else the
 * command itself. */
static const char *name_of(int argc, char **argv)
{
	const char *word = argv[0];
	const char *slash;

	for (int i = 1; i < argc && word == argv[0]; i++) {
		if (is_name(argv[i]))
			word = argv[i];
	}
	slash = strrchr(word, '/');
	return slash == NULL || slash[1] == '\0' ? word : slash + 1;
}

/* Build an "mcpServers" document with this command as its only server and no name prefix. Returns
 * NULL if an argument is not valid UTF-8. */
static json_t *servers_of(int argc, char **argv)
{
	json_t *args = json_array();

	for (int i = 1; i < argc; i++)
		(void)json_array_append_new(args, json_string(argv[i]));
	if (json_array_size(args) + 1 < (size_t)argc) {
		json_decref(args);
		return NULL;
	}
	return json_pack("{s:{s:{s:s, s:o, s:s, s:b}}}", "mcpServers", name_of(argc, argv),
	                 "command", argv[0], "args", args, "prefix", "", "expand", false);
}

static void print_page(const char *url)
{
	(void)printf("MCP clients find your servers at %s\n\n"
	             "  Claude Code    claude mcp add --transport http erlmcp %s\n"
	             "  Cursor         {\"mcpServers\": {\"erlmcp\": {\"url\": \"%s\"}}}\n"
	             "  VS Code        {\"servers\": {\"erlmcp\": {\"type\": \"http\", \"url\": "
	             "\"%s\"}}}\n"
	             "  others         {\"mcpServers\": {\"erlmcp\": {\"command\": \"erlmcp\", "
	             "\"args\": [\"stdio\", \"--connect\", \"%s\"]}}}\n\n"
	             "Their tools appear as they come up, and %.*s/ shows how they are. Ctrl-C "
	             "ends all of it.\n",
	             url, url, url, url, url, (int)(strrchr(url, '/') - url), url);
	(void)fflush(stdout);
}

static bool listens(unsigned port)
{
	const union address address = address_loopback(1, (uint16_t)port);
	const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	const bool does = connect(fd, &address.any, address_len(&address)) == 0;

	(void)close(fd);
	return does;
}

/* Wait until a termination signal arrives or the node exits. Returns the exit code. */
static int watch(struct own_node *n, unsigned port)
{
	const struct timespec soon = {0, LOOK_MS * 1000000L};
	bool told = false;
	sigset_t ends;
	int code = CLI_OK;
	int number = 0;

	(void)sigemptyset(&ends);
	(void)sigaddset(&ends, SIGINT);
	(void)sigaddset(&ends, SIGTERM);
	(void)sigaddset(&ends, SIGHUP);
	(void)sigaddset(&ends, SIGCHLD);
	(void)sigprocmask(SIG_BLOCK, &ends, NULL);
	while (number <= 0 || number == SIGCHLD) {
		if (own_node_ended(n, &code)) {
			(void)fprintf(stderr, "erlmcp: the node ended (exit code %d)\n", code);
			return code;
		}
		if (!told && listens(port)) {
			print_page(n->url);
			told = true;
		}
		number = told ? sigwaitinfo(&ends, NULL) : sigtimedwait(&ends, NULL, &soon);
	}
	own_node_stop(n);
	return CLI_OK;
}

/* Return the configured or default HTTP port, so that the URL stays the same between runs. */
static unsigned usual_port(struct cli *c)
{
	const unsigned port = cli_load(c, CLI_ASK) == CLI_OK ? c->config.values.http_port : 0;

	config_close(&c->config);
	return port;
}

/* Parse the option-value pairs before "--". Returns false if one is unknown or invalid. */
static bool read_words(int argc, char **argv, struct own_node_config *own, char **ret_file)
{
	for (int i = 0; i < argc; i += 2) {
		if (i + 1 == argc)
			return false;
		if (strcmp(argv[i], "--config") == 0)
			*ret_file = argv[i + 1];
		else if (strcmp(argv[i], "--state") == 0)
			own->state = argv[i + 1];
		else if (strcmp(argv[i], "--nodes") == 0 && argv[i + 1][0] >= '1' &&
		         argv[i + 1][0] <= '0' + OWN_NODES_MAX && argv[i + 1][1] == '\0')
			own->nodes = (unsigned)(argv[i + 1][0] - '0');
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
	    OWN_NODES_MAX, OWN_NODES_MAX);
	return CLI_USAGE;
}

static int serve(struct cli *c, struct own_node_config *own)
{
	struct own_node n = {0};
	unsigned port;
	int code;

	own->port = usual_port(c);
	code = own_node_start(c, own, &n);
	if (code == CLI_OK && own->nodes == 1) {
		code = watch(&n, c->config.values.http_port);
	} else if (code == CLI_OK) {
		port = own->port == 0 ? 0 : own_port(1, own->port);
		code = serve_nodes(&n, port == 0 ? own_port(1, 0) : port, print_page);
	}
	config_close(&c->config);
	return code;
}

int run_serve(struct cli *c, int argc, char **argv)
{
	struct own_node_config own = {.name = "serve", .log_level = "notice", .nodes = 1};
	char mcp_config[] = "--mcp-config";
	char *file = NULL;
	int own_words = 0;
	int code;

	while (own_words < argc && strcmp(argv[own_words], "--") != 0)
		own_words++;
	if (!read_words(own_words, argv, &own, &file) || (file == NULL) != (own_words + 1 < argc) ||
	    c->n_options + 2 > CLI_OPTIONS_MAX)
		return usage();
	if (file != NULL) {
		c->options[c->n_options++] = mcp_config;
		c->options[c->n_options++] = file;
	} else {
		own.servers = servers_of(argc - own_words - 1, argv + own_words + 1);
		if (own.servers == NULL) {
			(void)fprintf(stderr, "erlmcp: the command must be UTF-8\n");
			return CLI_USAGE;
		}
	}
	code = serve(c, &own);
	json_decref(own.servers);
	return code;
}
