#include "upstream/sandbox/network.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/url.h"

enum { TEXT_MAX = 128 };

/* What the default leaves out, besides this host and the other members. Multicast and broadcast
 * datagrams also reach local sockets. */
static const char *const restricted_ranges[] = {
    "0.0.0.0/8", "169.254.0.0/16", "224.0.0.0/4", "255.255.255.255", "::/96", "fe80::/10",
    "ff00::/8",
    /* Metadata services that are not link-local: Alibaba, Azure, Oracle, AWS, Google and NAT64. */
    "100.100.100.200", "168.63.129.16", "192.0.0.192", "[fd00:c1::a9fe:a9fe]", "fd00:ec2::/32",
    "[fd20:ce::254]", "64:ff9b::a9fe:0/112"};

/* --- Parsing --------------------------------------------------------------------------------- */

static bool parse_number(const char *text, unsigned max, unsigned *ret)
{
	const size_t len = strspn(text, "0123456789");

	if (len == 0 || len > 5 || text[len] != '\0')
		return false;
	*ret = (unsigned)strtoul(text, NULL, 10);
	return *ret <= max;
}

/* Split text in place. *ret_port is NULL if there is none. Returns the host, or NULL. */
static char *split_port(char *text, char **ret_port)
{
	char *end = strchr(text, text[0] == '[' ? ']' : ':');

	*ret_port = NULL;
	if (text[0] != '[') {
		if (end != NULL && end == strrchr(text, ':')) {
			*end = '\0';
			*ret_port = end + 1;
		}
		return text;
	}
	if (end == NULL || (end[1] != '\0' && end[1] != ':'))
		return NULL;
	if (end[1] == ':')
		*ret_port = end + 2;
	*end = '\0';
	return text + 1;
}

static bool parse_ports(char *text, struct network_rule *rule)
{
	const char *first = strsep(&text, "-");
	unsigned low = 0;
	unsigned high = 0;

	if (!parse_number(first, UINT16_MAX, &low) ||
	    !parse_number(text == NULL ? first : text, UINT16_MAX, &high))
		return false;
	rule->first_port = (uint16_t)low;
	rule->last_port = (uint16_t)high;
	return low > 0 && low <= high;
}

static unsigned address_bits(const union address *address)
{
	return address->any.sa_family == AF_INET ? 32 : 128;
}

/* The length of an IPv4-mapped prefix includes the 96 bits that normalization has removed. */
static bool parse_prefix_length(const char *text, bool is_v6_text, struct network_rule *rule)
{
	const unsigned max = is_v6_text ? 128 : 32;
	const unsigned removed = max - address_bits(&rule->base);
	unsigned bits = 0;

	if (!parse_number(text, max, &bits) || bits < removed)
		return false;
	rule->bits = bits - removed;
	return true;
}

bool network_rule_parse(const char *text, struct network_rule *ret)
{
	char copy[TEXT_MAX];
	const char *host;
	bool is_v6_text;
	char *ports;
	char *rest;

	*ret = (struct network_rule){.last_port = UINT16_MAX};
	if (snprintf(copy, sizeof copy, "%s", text) >= (int)sizeof copy)
		return false;
	rest = split_port(copy, &ports);
	host = strsep(&rest, "/");
	if (host == NULL || !address_parse(host, 0, &ret->base) ||
	    (ports != NULL && !parse_ports(ports, ret)))
		return false;
	is_v6_text = strchr(host, ':') != NULL;
	if (rest != NULL)
		return parse_prefix_length(rest, is_v6_text, ret);
	ret->bits = address_bits(&ret->base);
	/* "::1:80" is an address but looks like one with a port. "0.0.0.0" would match nothing. */
	return (!is_v6_text || text[0] == '[') && !address_is_any(&ret->base);
}

bool network_policy_add_rule(struct network_policy *policy, const char *text)
{
	if (strcmp(text, NETWORK_NONE) == 0)
		policy->offline = true;
	else if (strcmp(text, NETWORK_DEFAULT) == 0)
		policy->has_default = true;
	else if (policy->n_rules < NETWORK_RULES_MAX &&
	         network_rule_parse(text, &policy->rules[policy->n_rules]))
		policy->n_rules++;
	else
		return false;
	return true;
}

void network_policy_add_service(struct network_policy *policy, const union address *service)
{
	if (policy->n_services < NETWORK_SERVICES_MAX)
		policy->services[policy->n_services++] = *service;
}

static void add_host(struct network_policy *policy, const char *host, unsigned port)
{
	union address service;

	if (address_parse(host, (uint16_t)port, &service))
		network_policy_add_service(policy, &service);
}

void network_policy_add_url(struct network_policy *policy, const char *url)
{
	const struct url_span written = url_split(url, strlen(url)).host_and_port;
	unsigned port = strncmp(url, "https:", 6) == 0 ? 443 : 80;
	char authority[TEXT_MAX];
	const char *host;
	char *port_text;

	if (strncmp(url, "socks", 5) == 0)
		port = 1080;
	(void)snprintf(authority, sizeof authority, "%.*s", (int)written.len, written.at);
	host = split_port(authority, &port_text);
	if (host == NULL || (port_text != NULL && !parse_number(port_text, UINT16_MAX, &port)))
		return;
	if (strcmp(host, "localhost") == 0) {
		add_host(policy, "::1", port);
		host = "127.0.0.1";
	}
	add_host(policy, host, port);
}

/* --- The cluster ----------------------------------------------------------------------------- */

static bool has_host(const struct network_cluster *cluster, const union address *host)
{
	for (size_t i = 0; i < cluster->n_hosts; i++) {
		if (address_is_same_host(&cluster->hosts[i], host))
			return true;
	}
	return false;
}

bool network_cluster_has_port(const struct network_cluster *cluster, uint16_t port)
{
	for (size_t i = 0; i < cluster->n_ports; i++) {
		if (cluster->ports[i] == port)
			return true;
	}
	return false;
}

void network_cluster_add_host(struct network_cluster *cluster, const union address *host)
{
	if (cluster->n_hosts < NETWORK_CLUSTER_MAX && !has_host(cluster, host))
		cluster->hosts[cluster->n_hosts++] = *host;
}

void network_cluster_add_port(struct network_cluster *cluster, uint16_t port)
{
	if (port != 0 && cluster->n_ports < NETWORK_CLUSTER_MAX &&
	    !network_cluster_has_port(cluster, port))
		cluster->ports[cluster->n_ports++] = port;
}

/* --- Decisions ------------------------------------------------------------------------------- */

static const uint8_t *address_bytes(const union address *address)
{
	return address->any.sa_family == AF_INET ? (const uint8_t *)&address->v4.sin_addr
	                                         : address->v6.sin6_addr.s6_addr;
}

static bool rule_matches(const struct network_rule *rule, const union address *to)
{
	const uint8_t *base = address_bytes(&rule->base);
	const uint8_t *bytes = address_bytes(to);
	const unsigned whole = rule->bits / 8;
	const unsigned rest = rule->bits % 8;

	if (rule->base.any.sa_family != to->any.sa_family || memcmp(base, bytes, whole) != 0)
		return false;
	if (rest != 0 && (base[whole] ^ bytes[whole]) >> (8 - rest) != 0)
		return false;
	return address_port(to) >= rule->first_port && address_port(to) <= rule->last_port;
}

static bool is_exact(const struct network_rule *rule)
{
	return rule->bits == address_bits(&rule->base) && rule->first_port == rule->last_port;
}

static bool is_restricted(const union address *to)
{
	for (size_t i = 0; i < ARRAY_LEN(restricted_ranges); i++) {
		struct network_rule rule;

		if (!network_rule_parse(restricted_ranges[i], &rule) || rule_matches(&rule, to))
			return true;
	}
	return false;
}

static bool is_service(const struct network_policy *policy, const union address *to)
{
	for (size_t i = 0; i < policy->n_services; i++) {
		if (address_is_same_host(&policy->services[i], to) &&
		    address_port(&policy->services[i]) == address_port(to))
			return true;
	}
	return false;
}

/* A member on this host may listen on any of its addresses. */
static bool is_member_address(const struct network_cluster *cluster, const union address *to,
                              bool is_local)
{
	for (size_t i = 0; is_local && i < cluster->n_hosts; i++) {
		if (address_is_loopback(&cluster->hosts[i]))
			return true;
	}
	return has_host(cluster, to);
}

/* Any port of another member may be a cluster port: it can restart with new ones at any time. Its
 * other ports may belong to the instances that it runs. */
bool network_allows(const struct network_policy *policy, const struct network_cluster *cluster,
                    const union address *to, bool is_local)
{
	const bool is_member = is_member_address(cluster, to, is_local);
	const bool is_cluster_port =
	    (is_local || is_member) && network_cluster_has_port(cluster, address_port(to));
	const bool needs_exact = is_cluster_port || is_member;

	if (policy->offline)
		return false;
	for (size_t i = 0; i < policy->n_rules; i++) {
		if (rule_matches(&policy->rules[i], to) &&
		    (!needs_exact || is_exact(&policy->rules[i])))
			return true;
	}
	if (!is_cluster_port && is_service(policy, to))
		return true;
	return policy->has_default && !is_local && !is_member && !is_restricted(to);
}
