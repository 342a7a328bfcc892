#include "upstream/sandbox/host_network.h"

#include <fnmatch.h>
#include <ifaddrs.h>
#include <stdio.h>
#include <string.h>

#define SERVICE_VARIABLES                                                                         \
	"@(@(http|https|all)_proxy|npm_config_@(?(@*:)registry|proxy|https_proxy)|pip_index_url|" \
	"uv_@(index_url|default_index))=*"

static void add_resolver(struct network_policy *policy, const char *text)
{
	union address resolver;

	if (address_parse(text, DNS_PORT, &resolver))
		network_policy_add_service(policy, &resolver);
}

void host_network_add_resolvers(struct network_policy *policy)
{
	const size_t n_before = policy->n_services;
	FILE *file = fopen("/etc/resolv.conf", "re");
	char line[256];
	char text[64];

	while (file != NULL && fgets(line, sizeof line, file) != NULL) {
		if (sscanf(line, "nameserver %63[0-9a-fA-F.:]", text) == 1)
			add_resolver(policy, text);
	}
	if (file != NULL)
		(void)fclose(file);
	if (policy->n_services == n_before) /* the default of resolv.conf(5) */
		add_resolver(policy, "127.0.0.1");
}

bool host_network_is_service_variable(const char *variable)
{
	return fnmatch(SERVICE_VARIABLES, variable, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

void host_network_add_proxies(struct network_policy *policy, char *const *env)
{
	for (; *env != NULL; env++) {
		if (host_network_is_service_variable(*env))
			network_policy_add_url(policy, strchr(*env, '=') + 1);
	}
}

/* Interfaces come and go, so they are listed each time. */
bool host_network_find_local(const union address *address, bool *ret_is_local)
{
	struct ifaddrs *interfaces;

	*ret_is_local = address_is_loopback(address);
	if (*ret_is_local)
		return true;
	if (getifaddrs(&interfaces) != 0)
		return false;
	for (const struct ifaddrs *at = interfaces; at != NULL; at = at->ifa_next) {
		if (at->ifa_addr != NULL) {
			const union address own = address_from_sockaddr(at->ifa_addr);

			*ret_is_local = *ret_is_local || address_is_same_host(&own, address);
		}
	}
	freeifaddrs(interfaces);
	return true;
}

bool host_network_may_be_local(const union address *address)
{
	bool is_local;

	return !host_network_find_local(address, &is_local) || is_local;
}

bool host_network_is_local_service(const struct network_rule *rule)
{
	return rule->first_port == rule->last_port && host_network_may_be_local(&rule->base);
}
