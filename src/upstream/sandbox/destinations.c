#include "upstream/sandbox/destinations.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "upstream/sandbox/cluster_file.h"
#include "upstream/sandbox/host_network.h"

int endpoint_read(const struct caller *caller, uint64_t address, uint32_t len, struct endpoint *ret)
{
	memset(ret, 0, sizeof *ret);
	ret->len = len;
	if (len < sizeof(sa_family_t) || len > sizeof ret->storage)
		return -EINVAL;
	return caller_read(caller, address, &ret->storage, len) ? 0 : -EFAULT;
}

static bool read_cluster(const struct destinations *destinations, struct network_cluster *ret)
{
	ret->n_hosts = ret->n_ports = 0;
	return destinations->cluster_fd < 0 || cluster_file_read(destinations->cluster_fd, ret);
}

/* Returns the normalized address. */
static union address replace_unspecified(struct endpoint *endpoint)
{
	const union address address = address_from_sockaddr(&endpoint->ip.any);
	const union address loopback = address_loopback(1, 0);

	if (!address_is_any(&address))
		return address;
	if (endpoint->ip.any.sa_family == AF_INET)
		endpoint->ip.v4.sin_addr = loopback.v4.sin_addr;
	else if (address.any.sa_family == AF_INET) /* IPv4-mapped */
		endpoint->ip.v6.sin6_addr.s6_addr32[3] = loopback.v4.sin_addr.s_addr;
	else
		endpoint->ip.v6.sin6_addr = in6addr_loopback;
	return address_from_sockaddr(&endpoint->ip.any);
}

static bool is_ip(const struct endpoint *endpoint)
{
	return endpoint->ip.any.sa_family == AF_INET || endpoint->ip.any.sa_family == AF_INET6;
}

static void report_destination(const struct network_policy *policy, const union address *to,
                               bool is_udp)
{
	const bool is_v6 = to->any.sa_family == AF_INET6;
	char host[ADDRESS_TEXT_MAX];
	char rule[ADDRESS_TEXT_MAX + 16];

	address_text(to, host);
	(void)snprintf(rule, sizeof rule, "%s%s%s:%u", is_v6 ? "[" : "", host, is_v6 ? "]" : "",
	               address_port(to));
	if (policy->n_rules == 0)
		report_denial("%s to %s; to allow it, set sandbox.network to [%s\"%s\"]",
		              is_udp ? "sending" : "connecting", rule,
		              policy->has_default ? "\"default\", " : "", rule);
	else
		report_denial("%s to %s; to allow it, add \"%s\" to sandbox.network",
		              is_udp ? "sending" : "connecting", rule, rule);
}

/* Return the policy for a port, which may be in *copy. Name servers are read each time, because
 * they change when the host joins a network. */
static const struct network_policy *policy_for_port(const struct destinations *destinations,
                                                    uint16_t port, struct network_policy *copy)
{
	if (port != DNS_PORT)
		return &destinations->policy;
	*copy = destinations->policy;
	host_network_add_resolvers(copy);
	return copy;
}

int destinations_check(const struct destinations *destinations, struct endpoint *to, bool is_udp)
{
	struct network_cluster cluster;
	struct network_policy copy;
	union address address;
	bool is_local;

	if (!is_ip(to))
		return -EAFNOSUPPORT;
	address = replace_unspecified(to);
	if (!host_network_find_local(&address, &is_local) || !read_cluster(destinations, &cluster))
		return -ENOBUFS;
	if (is_local && socket_table_owns_port(&address, is_udp))
		return DESTINATION_OWN;
	if (network_allows(policy_for_port(destinations, address_port(&address), &copy), &cluster,
	                   &address, is_local))
		return 0;
	report_destination(&destinations->policy, &address, is_udp);
	/* A program that waits for its own child to listen expects a refusal. */
	return is_local && !is_udp ? -ECONNREFUSED : -EACCES;
}

/* While a service on this host is stopped, one user could otherwise pose as it to the others. The
 * host can get a local name server at any time. */
static bool is_service_port(const struct network_policy *policy, uint16_t port)
{
	for (size_t i = 0; i < policy->n_services; i++) {
		if (address_port(&policy->services[i]) == port &&
		    host_network_may_be_local(&policy->services[i]))
			return true;
	}
	for (size_t i = 0; i < policy->n_rules; i++) {
		if (policy->rules[i].first_port == port &&
		    host_network_is_local_service(&policy->rules[i]))
			return true;
	}
	return port == DNS_PORT;
}

void destinations_reserve_services(const struct destinations *destinations)
{
	const struct network_policy *policy = &destinations->policy;

	if (policy->offline)
		return;
	for (size_t i = 0; i < policy->n_services; i++) {
		if (host_network_may_be_local(&policy->services[i]))
			cluster_file_reserve_port(destinations->cluster_fd,
			                          address_port(&policy->services[i]));
	}
	for (size_t i = 0; i < policy->n_rules; i++) {
		if (host_network_is_local_service(&policy->rules[i]))
			cluster_file_reserve_port(destinations->cluster_fd,
			                          policy->rules[i].first_port);
	}
}

const char *destinations_find_reservation(const struct destinations *destinations, uint16_t port)
{
	struct network_cluster cluster;

	if (port == 0)
		return NULL;
	if (!read_cluster(destinations, &cluster) || network_cluster_has_port(&cluster, port))
		return "the cluster uses";
	if (cluster_file_is_reserved(destinations->cluster_fd, port))
		return "the node or an upstream connects to";
	return is_service_port(&destinations->policy, port)
	           ? "belongs to a name server, proxy, registry or sandbox.network rule"
	           : NULL;
}

int destinations_check_bind(const struct destinations *destinations, struct endpoint *at)
{
	const char *reservation;
	union address address;

	if (!is_ip(at))
		return -EAFNOSUPPORT;
	reservation = destinations_find_reservation(destinations, address_port(&at->ip));
	if (reservation != NULL) {
		report_denial("binding port %u, which %s; choose another port",
		              address_port(&at->ip), reservation);
		return -EADDRINUSE;
	}
	if (!destinations->policy.offline)
		return 0;
	address = replace_unspecified(at);
	return address_is_loopback(&address) ? 0 : -EADDRNOTAVAIL;
}

/* Such a listener receives nothing from the node or other sandboxes, but stalls their connections
 * and keeps the real service from starting. */
bool destinations_check_listeners(const struct destinations *destinations)
{
	size_t position = 0;
	uint16_t port;

	while ((port = socket_table_next_listening_port(&position)) != 0) {
		if (!cluster_file_is_reserved(destinations->cluster_fd, port))
			continue;
		report_denial("listening on port %u, which the node or an upstream now connects "
		              "to; choose another port",
		              port);
		return false;
	}
	return true;
}
