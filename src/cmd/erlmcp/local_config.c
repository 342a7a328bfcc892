#include "cmd/erlmcp/local_config.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/erlmcp/local_cluster.h"
#include "lib/base/address.h"
#include "lib/base/array.h"
#include "node/cli/cli.h"

enum {
	OPTION_VALUE_MAX = 48,
	PORT_TRIES = 100, /* attempts to find a port that is free on every node address */
};

/* Storage for the values of the generated command-line options. */
static struct {
	const char *kind;
	long owner;
	char names[LOCAL_NODES_MAX * OPTION_VALUE_MAX]; /* all node names, comma-separated */
	char name[OPTION_VALUE_MAX];
	char quorum[OPTION_VALUE_MAX];
	char dir[sizeof((struct local_cluster *)0)->dir + 16];
	char host[OPTION_VALUE_MAX];
	char dist[OPTION_VALUE_MAX];
	char http[OPTION_VALUE_MAX];
	char servers[sizeof((struct local_cluster *)0)->dir + 16];
} option_values;

/* The socket stays bound for the life of the process but never listens. A node can therefore still
 * listen on the port, while the kernel will not assign it to another process. */
unsigned local_reserve_port(unsigned host, unsigned requested)
{
	union address address = address_loopback(host, (uint16_t)requested);
	socklen_t len = sizeof address;
	const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	const int on = 1;

	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
	    bind(fd, &address.any, address_len(&address)) != 0 ||
	    getsockname(fd, &address.any, &len) != 0)
		return 0;
	return address_port(&address);
}

/* Reserve the same distribution port on every node address, since there is no EPMD to look ports
 * up. Returns 0 on failure. */
static unsigned reserve_dist_port(unsigned nodes)
{
	for (unsigned i = 0; i < PORT_TRIES; i++) {
		const unsigned port = local_reserve_port(1, 0);
		unsigned host = 2;

		while (port != 0 && host <= nodes && local_reserve_port(host, port) == port)
			host++;
		if (port == 0 || host > nodes)
			return port;
	}
	return 0;
}

/* Return true if the cluster's only node listens on the public endpoint itself. */
static bool is_public_node(const struct local_cluster_config *config)
{
	return config->n_nodes == 1 && config->http_port != 0;
}

static bool reserve_ports(const struct local_cluster_config *config, struct local_cluster *cluster)
{
	const unsigned dist = reserve_dist_port(cluster->n_nodes);

	if (dist == 0)
		return false;
	(void)snprintf(option_values.dist, sizeof option_values.dist, "%u", dist);
	for (unsigned i = 0; i < cluster->n_nodes; i++) {
		cluster->http_ports[i] =
		    is_public_node(config) ? config->http_port : local_reserve_port(i + 1, 0);
		if (cluster->http_ports[i] == 0)
			return false;
	}
	if (config->url[0] != '\0')
		memcpy(cluster->url, config->url, sizeof cluster->url);
	else
		(void)snprintf(cluster->url, sizeof cluster->url, "http://127.0.0.1:%u/mcp",
		               cluster->http_ports[0]);
	return true;
}

static void format_node_name(unsigned index, char *ret, size_t cap)
{
	(void)snprintf(ret, cap, "%s-%ld-%u@127.0.0.%u", option_values.kind, option_values.owner,
	               index + 1, index + 1);
}

void local_config_select_node(const struct local_cluster *cluster, unsigned index)
{
	format_node_name(index, option_values.name, sizeof option_values.name);
	(void)snprintf(option_values.dir, sizeof option_values.dir, "%s/%u", cluster->dir,
	               index + 1);
	(void)snprintf(option_values.host, sizeof option_values.host, "127.0.0.%u", index + 1);
	(void)snprintf(option_values.http, sizeof option_values.http, "%u",
	               cluster->http_ports[index]);
}

static void format_option_values(const struct local_cluster_config *config,
                                 const struct local_cluster *cluster)
{
	size_t len = 0;

	option_values.kind = config->name;
	option_values.owner = (long)getpid();
	for (unsigned i = 0; i < cluster->n_nodes; i++) {
		if (i > 0)
			option_values.names[len++] = ',';
		format_node_name(i, option_values.names + len, OPTION_VALUE_MAX - 1);
		len += strlen(option_values.names + len);
	}
	(void)snprintf(option_values.quorum, sizeof option_values.quorum, "%u", cluster->n_nodes);
	(void)snprintf(option_values.servers, sizeof option_values.servers, "%s/servers.json",
	               cluster->dir);
	local_config_select_node(cluster, 0);
}

static bool add_options(struct cli *c, const struct local_cluster_config *config)
{
	const char *const defaults[] = {"--log-level", config->log_level};
	const char *const options[][2] = {
	    {"--node-name", option_values.name},
	    {"--seed-nodes", option_values.names},
	    {"--quorum-size", option_values.quorum},
	    {"--join", "no"},
	    {"--data-dir", option_values.dir},
	    {"--dist-interface", option_values.host},
	    {"--dist-listen-min", option_values.dist},
	    {"--dist-listen-max", option_values.dist},
	    {"--epmd-port", "0"},
	    {"--http-interface",
	     is_public_node(config) ? config->http_interface : option_values.host},
	    {"--http-port", option_values.http},
	    {"--mcp-servers-file", option_values.servers},
	};
	const size_t n_args = 2 * ARRAY_LEN(options) - (config->servers == NULL ? 2 : 0);

	if (c->n_options + n_args + 2 > CLI_OPTIONS_MAX)
		return false;
	/* Put the default log level first so that the user's --log-level overrides it. */
	memmove(c->options + 2, c->options, c->n_options * sizeof c->options[0]);
	/* As in argv, the option strings are not const but are never modified. */
	memcpy(c->options, defaults, sizeof defaults);
	c->n_options += 2;
	memcpy(c->options + c->n_options, options, n_args * sizeof options[0][0]);
	c->n_options += n_args;
	return true;
}

bool local_config_init(struct cli *c, const struct local_cluster_config *config,
                       struct local_cluster *cluster)
{
	char cookie[2 * sizeof(uint64_t) + 1];
	uint64_t secret;

	if (!reserve_ports(config, cluster) ||
	    getrandom(&secret, sizeof secret, 0) != sizeof secret)
		return false;
	format_option_values(config, cluster);
	if (config->servers != NULL &&
	    json_dump_file(config->servers, option_values.servers, 0) != 0)
		return false;
	(void)snprintf(cookie, sizeof cookie, "%016llx", (unsigned long long)secret);
	return add_options(c, config) && setenv("ERLANG_COOKIE", cookie, 1) == 0;
}
