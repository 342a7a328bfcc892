#include "cmd/erlmcp/local_config.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/address.h"
#include "cli/cli.h"
#include "cmd/erlmcp/local_cluster.h"

enum {
	TEXT_MAX = 48,
	PORT_TRIES = 100, /* attempts to find a port that is free on every node address */
};

/* Storage for the values of the generated command-line options. */
static struct {
	const char *kind;
	long owner;
	char names[OWN_NODES_MAX * TEXT_MAX]; /* all node names, comma-separated */
	char name[TEXT_MAX];
	char quorum[TEXT_MAX];
	char dir[sizeof((struct own_node *)0)->dir + 16];
	char host[TEXT_MAX];
	char dist[TEXT_MAX];
	char http[TEXT_MAX];
	char servers[sizeof((struct own_node *)0)->dir + 16];
} texts;

/* The socket stays bound for the life of the process but never listens. A node can therefore still
 * listen on the port, while the kernel will not assign it to another process. */
unsigned own_port(unsigned host, unsigned wanted)
{
	union address address = address_loopback(host, (uint16_t)wanted);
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
static unsigned common_port(unsigned nodes)
{
	for (unsigned i = 0; i < PORT_TRIES; i++) {
		const unsigned port = own_port(1, 0);
		unsigned host = 2;

		while (port != 0 && host <= nodes && own_port(host, port) == port)
			host++;
		if (port == 0 || host > nodes)
			return port;
	}
	return 0;
}

static bool find_ports(const struct own_node_config *config, struct own_node *n)
{
	const unsigned dist = common_port(n->nodes);

	if (dist == 0)
		return false;
	(void)snprintf(texts.dist, sizeof texts.dist, "%u", dist);
	for (unsigned i = 0; i < n->nodes; i++) {
		const unsigned wanted = n->nodes == 1 ? config->port : 0;

		n->ports[i] = wanted == 0 ? 0 : own_port(i + 1, wanted);
		if (n->ports[i] == 0)
			n->ports[i] = own_port(i + 1, 0);
		if (n->ports[i] == 0)
			return false;
	}
	(void)snprintf(n->url, sizeof n->url, "http://127.0.0.1:%u/mcp", n->ports[0]);
	return true;
}

static void name_node(unsigned number, char *ret, size_t cap)
{
	(void)snprintf(ret, cap, "%s-%ld-%u@127.0.0.%u", texts.kind, texts.owner, number + 1,
	               number + 1);
}

void own_settings_turn(const struct own_node *n, unsigned number)
{
	name_node(number, texts.name, sizeof texts.name);
	(void)snprintf(texts.dir, sizeof texts.dir, "%s/%u", n->dir, number + 1);
	(void)snprintf(texts.host, sizeof texts.host, "127.0.0.%u", number + 1);
	(void)snprintf(texts.http, sizeof texts.http, "%u", n->ports[number]);
}

static void write_texts(const struct own_node_config *config, const struct own_node *n)
{
	size_t len = 0;

	texts.kind = config->name;
	texts.owner = (long)getpid();
	for (unsigned i = 0; i < n->nodes; i++) {
		if (i > 0)
			texts.names[len++] = ',';
		name_node(i, texts.names + len, TEXT_MAX - 1);
		len += strlen(texts.names + len);
	}
	(void)snprintf(texts.quorum, sizeof texts.quorum, "%u", n->nodes);
	(void)snprintf(texts.servers, sizeof texts.servers, "%s/servers.json", n->dir);
	own_settings_turn(n, 0);
}

static bool add_options(struct cli *c, const struct own_node_config *config)
{
	const char *const weak[] = {"--log-level", config->log_level};
	const char *const options[][2] = {
	    {"--node-name", texts.name},
	    {"--seed-nodes", texts.names},
	    {"--quorum-size", texts.quorum},
	    {"--join", "no"},
	    {"--data-dir", texts.dir},
	    {"--dist-interface", texts.host},
	    {"--dist-listen-min", texts.dist},
	    {"--dist-listen-max", texts.dist},
	    {"--epmd-port", "0"},
	    {"--http-interface", texts.host},
	    {"--http-port", texts.http},
	    {"--client-port", "0"},
	    {"--mcp-config", texts.servers},
	};
	const size_t words =
	    sizeof options / sizeof options[0][0] - (config->servers == NULL ? 2 : 0);

	if (c->n_options + words + 2 > CLI_OPTIONS_MAX)
		return false;
	/* Put the default log level first so that the user's --log-level overrides it. */
	memmove(c->options + 2, c->options, c->n_options * sizeof c->options[0]);
	/* As in argv, the option strings are not const but are never modified. */
	memcpy(c->options, weak, sizeof weak);
	c->n_options += 2;
	memcpy(c->options + c->n_options, options, words * sizeof options[0][0]);
	c->n_options += words;
	return true;
}

bool own_settings_make(struct cli *c, const struct own_node_config *config, struct own_node *n)
{
	char cookie[2 * sizeof(uint64_t) + 1];
	uint64_t secret;

	if (!find_ports(config, n) || getrandom(&secret, sizeof secret, 0) != sizeof secret)
		return false;
	write_texts(config, n);
	if (config->servers != NULL && json_dump_file(config->servers, texts.servers, 0) != 0)
		return false;
	(void)snprintf(cookie, sizeof cookie, "%016llx", (unsigned long long)secret);
	return add_options(c, config) && setenv("ERLANG_COOKIE", cookie, 1) == 0;
}
