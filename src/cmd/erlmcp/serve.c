/* `erlmcp serve`: exposes MCP servers at one local URL, with no configuration file or secret
 * required. This file starts and stops the local cluster; the nodes run the servers and log their
 * status. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "cmd/erlmcp/local_cluster.h"
#include "cmd/erlmcp/local_config.h"
#include "cmd/erlmcp/main.h"
#include "cmd/erlmcp/serve_nodes.h"
#include "cmd/erlmcp/upstream_command.h"
#include "config/options.h"
#include "lib/base/address.h"
#include "lib/base/array.h"
#include "lib/net/socket.h"
#include "node/cli/cli.h"
#include "node/cli/options.h"
#include "node/node.h"

enum {
	POLL_MS = 20, /* interval for checking whether the node is up */
	PING_TIMEOUT_MS = 1000,
};

/* Print the settings for common clients. They contain a placeholder, never the token itself. */
static void print_client_settings(const char *url, bool needs_token)
{
	const char *headers =
	    needs_token ? ", \"headers\": {\"Authorization\": \"Bearer TOKEN\"}" : "";

	(void)printf(
	    "  Claude Code    claude mcp add --scope user --transport http erlmcp %s%s\n"
	    "  Cursor         {\"mcpServers\": {\"erlmcp\": {\"url\": \"%s\"%s}}}\n"
	    "  VS Code        {\"servers\": {\"erlmcp\": {\"type\": \"http\", \"url\": "
	    "\"%s\"%s}}}\n"
	    "  others         {\"mcpServers\": {\"erlmcp\": {\"command\": \"erlmcp\", \"args\": "
	    "[\"stdio\", \"--connect\", \"%s\"]%s}}}\n\n",
	    url, needs_token ? " --header \"Authorization: Bearer TOKEN\"" : "", url, headers, url,
	    headers, url, needs_token ? ", \"env\": {\"ERLMCP_MCP_TOKEN\": \"TOKEN\"}" : "");
}

static void print_banner(const struct local_cluster *cluster, const struct node_config *v)
{
	const bool api_keys = config_get_bool(v, "mcp_api_keys");
	const bool needs_token = api_keys || config_get_text(v, "mcp_token")[0] != '\0';
	const char *url = cluster->url;

	(void)printf("Serving MCP at %s\n\n", url);
	print_client_settings(url, needs_token);
	if (needs_token)
		(void)printf("Replace TOKEN with %s.\n",
		             api_keys ? "a key from `erlmcp-admin key create`"
		                      : "the value of mcp_token");
	if (cluster->exposed)
		(void)printf("Listening on %s, port %u. %s\n",
		             v->http_interface[0] == '\0' ? "all addresses" : v->http_interface,
		             v->http_port,
		             needs_token || config_get_text(v, "oauth_issuer")[0] != '\0' ||
		                     config_get_bool(v, "mcp_allow_anonymous")
		                 ? "Other hosts use this host's name or address in the URL."
		                 : "Other hosts are rejected until you set ERLMCP_MCP_TOKEN.");
	(void)printf(
	    "Tools appear as each server starts. See %.*s/ for status. Press Ctrl-C to stop.\n",
	    (int)(strrchr(url, '/') - url), url);
	(void)fflush(stdout);
}

/* Return the address at which this host reaches a listener on interface. */
static union address local_address(const char *interface, unsigned port)
{
	union address address;

	if (!address_parse(interface, (uint16_t)port, &address) || address_is_any(&address))
		return address_loopback(1, (uint16_t)port);
	return address;
}

/* Return true once the node answers on its control socket, which it opens after the HTTP port. */
static bool is_responding(const struct node_config *v)
{
	const struct control_request request = {v->data_dir, "ping", NULL, 0, PING_TIMEOUT_MS};
	AUTO_CONTROL_RESULT reply = {0};

	if (control_call(&request, &reply) != ST_OK)
		return false;
	return reply.exit_code == 0;
}

/* Wait until a termination signal arrives or the cluster exits, and return false with the exit code
 * in *ret_code. Unless awaited is NULL, return true as soon as the node with those settings
 * responds. Leaves the signals blocked. */
static bool watch_cluster(struct local_cluster *cluster, const struct node_config *awaited,
                          int *ret_code)
{
	const struct timespec poll_interval = {0, POLL_MS * 1000000L};
	sigset_t signals;
	int signum = 0;

	(void)sigemptyset(&signals);
	(void)sigaddset(&signals, SIGINT);
	(void)sigaddset(&signals, SIGTERM);
	(void)sigaddset(&signals, SIGHUP);
	(void)sigaddset(&signals, SIGCHLD);
	(void)sigprocmask(SIG_BLOCK, &signals, NULL);
	while (signum <= 0 || signum == SIGCHLD) {
		if (local_cluster_poll_exit(cluster, ret_code)) {
			(void)fprintf(stderr, "erlmcp: the node%s exited (exit code %d)\n",
			              cluster->n_nodes == 1 ? "" : "s", *ret_code);
			return false;
		}
		if (awaited != NULL && is_responding(awaited))
			return true;
		signum = sigtimedwait(&signals, NULL, awaited == NULL ? NULL : &poll_interval);
	}
	local_cluster_stop(cluster);
	*ret_code = CLI_OK;
	return false;
}

/* Print the URL only once a node has accepted the files. Returns the exit code. */
static int serve_cluster(struct local_cluster *cluster, unsigned port, const struct node_config *v)
{
	sigset_t previous;
	int code = CLI_OK;

	(void)sigprocmask(SIG_BLOCK, NULL, &previous);
	if (!watch_cluster(cluster, v, &code))
		return code;
	if (cluster->n_nodes > 1) {
		(void)sigprocmask(SIG_SETMASK, &previous, NULL);
		return serve_nodes(cluster, port, v, print_banner);
	}
	print_banner(cluster, v);
	(void)watch_cluster(cluster, NULL, &code);
	return code;
}

/* Return false if another `erlmcp serve` has claimed the port and may not be listening yet. The
 * claim is an abstract socket name (unix(7)) that lasts until this process and its nodes exit. */
static bool claim_port(const char *interface, unsigned port)
{
	struct sockaddr_un name = {.sun_family = AF_UNIX};
	const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	(void)snprintf(name.sun_path + 1, sizeof name.sun_path - 1, "erlmcp-serve/%.46s/%u",
	               interface, port);
	return bind(fd, (const struct sockaddr *)&name, sizeof name) == 0 || errno != EADDRINUSE;
}

/* Set config->http_port to the configured port. If that is the default and in use, or 0, choose a
 * free one. Returns the exit code. */
static int choose_port(const struct config *settings, struct local_cluster_config *config)
{
	const unsigned port = settings->values.http_port;
	int fd;
	enum status st = net_socket_listen(config->http_interface, (uint16_t)port, &fd);

	if (st == ST_OK)
		(void)close(fd);
	if (st == ST_OK && port != 0 && !claim_port(config->http_interface, port))
		st = ST_EXISTS;
	if (st != ST_OK && (st != ST_EXISTS || config_is_set(settings, "http_port"))) {
		(void)fprintf(stderr, "erlmcp: cannot listen on %s, port %u: %s. %s\n",
		              config->http_interface, port, net_socket_listen_error(st),
		              st == ST_EXISTS ? "Stop the process that uses the port (`ss -ltnp`), "
		                                "or choose another with --port"
		                              : "Correct --http-interface or --port");
		return EXIT_START;
	}
	config->http_port = local_reserve_port(1, st == ST_OK ? port : 0);
	if (config->http_port == 0) /* in use on 127.0.0.1, but free on the chosen interface */
		config->http_port = port;
	if (st != ST_OK)
		(void)fprintf(stderr,
		              "erlmcp: port %u: address already in use; using port %u instead "
		              "(choose one with --port)\n",
		              port, config->http_port);
	return CLI_OK;
}

static void format_url(const struct node_config *v, struct local_cluster_config *config)
{
	const union address address = local_address(config->http_interface, config->http_port);
	const bool v6 = address.any.sa_family == AF_INET6;
	char host[ADDRESS_TEXT_MAX];

	address_text(&address, host);
	(void)snprintf(config->url, sizeof config->url, "%s://%s%s%s:%u/mcp",
	               v->http_tls_cert_file[0] == '\0' ? "http" : "https", v6 ? "[" : "", host,
	               v6 ? "]" : "", config->http_port);
}

/* Complete config with the endpoint that the user's settings ask for. Returns the exit code. */
static int choose_endpoint(const struct config *settings, struct local_cluster_config *config)
{
	const struct node_config *v = &settings->values;
	union address address;
	int code;

	(void)snprintf(config->http_interface, sizeof config->http_interface, "%.45s",
	               config_is_set(settings, "http_interface") ? v->http_interface : "127.0.0.1");
	config->exposed =
	    !address_parse(config->http_interface, 0, &address) || !address_is_loopback(&address);
	/* Behind the built-in load balancer, remote clients would look like local ones. */
	if (config->n_nodes > 1 && strcmp(config->http_interface, "127.0.0.1") != 0) {
		(void)fprintf(stderr, "erlmcp: `serve --nodes` listens on 127.0.0.1 only. Remove "
		                      "--nodes or http_interface, or start each node with `erlmcp "
		                      "start`\n");
		return CLI_USAGE;
	}
	code = choose_port(settings, config);
	format_url(v, config);
	return code;
}

static int run_local_cluster(struct cli *c, struct local_cluster_config *config)
{
	struct local_cluster cluster = {0};
	int code = cli_load_config(c, CLI_LOAD_OFFLINE);

	if (code == CLI_OK && config->servers == NULL &&
	    c->config.values.mcp_servers_file[0] == '\0' &&
	    config_get_text(&c->config.values, "mcp_tools_file")[0] == '\0') {
		(void)fprintf(stderr, "usage: erlmcp serve [OPTION...] --config FILE\n"
		                      "       erlmcp serve [OPTION...] -- COMMAND [ARGUMENT...]\n");
		code = CLI_USAGE;
	}
	if (code == CLI_OK)
		code = choose_endpoint(&c->config, config);
	if (code == CLI_OK)
		code = local_cluster_start(c, config, &cluster);
	if (code == CLI_OK)
		code = serve_cluster(&cluster, config->http_port, &c->config.values);
	return code;
}

/* Reject the options that a temporary cluster would override. Returns the exit code. */
static int check_options(const struct cli *c)
{
	static const char *const fixed[] = {
	    "--node-name", "--seed-nodes",     "--quorum-size",     "--join",
	    "--data-dir",  "--dist-interface", "--dist-listen-min", "--dist-listen-max",
	    "--epmd-port"};

	for (size_t i = 0; i < ARRAY_LEN(fixed); i++) {
		if (!cli_has_option(c, fixed[i]))
			continue;
		(void)fprintf(stderr,
		              "erlmcp: `serve` runs a temporary cluster and cannot use %s. For a "
		              "permanent node, run `erlmcp foreground` with the same options\n",
		              fixed[i]);
		return CLI_USAGE;
	}
	return CLI_OK;
}

int run_serve(struct cli *c)
{
	struct local_cluster_config config = {.name = "serve", .log_level = "notice", .n_nodes = 1};
	const char *nodes = cli_flag_value(c, "--nodes");
	int code = check_options(c);

	if (nodes != NULL) {
		if (nodes[0] < '1' || nodes[0] > '0' + LOCAL_NODES_MAX || nodes[1] != '\0') {
			(void)fprintf(stderr, "erlmcp: --nodes must be from 1 to %d\n",
			              LOCAL_NODES_MAX);
			return CLI_USAGE;
		}
		config.n_nodes = (unsigned)(nodes[0] - '0');
	}
	if (code == CLI_OK)
		code = upstream_command_parse(c, &config.servers);
	if (code == CLI_OK)
		code = run_local_cluster(c, &config);
	json_decref(config.servers);
	return code;
}
