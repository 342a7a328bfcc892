/* Which destinations a sandboxed process may reach (doc/guides/sandbox.md). Performs no I/O. All
 * addresses are normalized as in lib/base/address.h.
 *
 * The default allows other hosts, because most servers exist to call a remote API. It excludes
 * this host and cloud metadata, whose services often trust whoever can reach them. */
#ifndef UPSTREAM_SANDBOX_NETWORK_H
#define UPSTREAM_SANDBOX_NETWORK_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/address.h"

/* The rule that stands for everything that is reachable without "network". */
#define NETWORK_DEFAULT "default"
/* The only rule of "network": false. It is not valid in a configuration file. */
#define NETWORK_NONE "none"

enum { NETWORK_RULES_MAX = 64, NETWORK_SERVICES_MAX = 48, NETWORK_CLUSTER_MAX = 256 };

/* A range of addresses and ports. */
struct network_rule {
	union address base;
	unsigned bits; /* length of the prefix */
	uint16_t first_port;
	uint16_t last_port;
};

/* What one sandbox may reach. A zeroed policy allows nothing. */
struct network_policy {
	bool offline;     /* "network": false */
	bool has_default; /* includes NETWORK_DEFAULT */
	size_t n_rules;
	struct network_rule rules[NETWORK_RULES_MAX];
	size_t n_services;
	union address services[NETWORK_SERVICES_MAX]; /* resolvers, proxies and registries */
};

/* The addresses of the other members, and the ports of this node. */
struct network_cluster {
	uint32_t n_hosts;
	uint32_t n_ports;
	union address hosts[NETWORK_CLUSTER_MAX]; /* ports are ignored */
	uint16_t ports[NETWORK_CLUSTER_MAX];
};

/* Parse ADDRESS[/BITS][:PORT[-PORT]]. IPv6 needs brackets, as in "[::1]" and "[fd00::/8]:443",
 * except for a range without ports. Returns false if text is invalid. */
bool network_rule_parse(const char *text, struct network_rule *ret);

/* Add a rule, NETWORK_DEFAULT or NETWORK_NONE. Returns false if it is invalid or does not fit. */
bool network_policy_add_rule(struct network_policy *policy, const char *text);
/* Allow the host and port of a URL, whose scheme is optional. Does nothing unless the host is an IP
 * address or "localhost". */
void network_policy_add_url(struct network_policy *policy, const char *url);
/* Allow one address and port. Does nothing if there are too many. */
void network_policy_add_service(struct network_policy *policy, const union address *service);

/* Add the address of a member, unless it is present or does not fit. */
void network_cluster_add_host(struct network_cluster *cluster, const union address *host);
/* Add a port, unless it is 0, is present or does not fit. */
void network_cluster_add_port(struct network_cluster *cluster, uint16_t port);
/* Return whether this is one of the ports. */
bool network_cluster_has_port(const struct network_cluster *cluster, uint16_t port);

/* Return whether the policy allows a destination. is_local is true for an address of this host. */
bool network_allows(const struct network_policy *policy, const struct network_cluster *cluster,
                    const union address *to, bool is_local);

#endif
