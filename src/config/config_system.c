/* The config_host implementation that queries the operating system for host names and addresses. */
#include <ifaddrs.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>

#include "config/config_internal.h"
#include "lib/base/address.h"

static enum status system_hostname(void *arg, char *ret, size_t cap)
{
	char name[NODE_NAME_MAX];

	(void)arg;
	if (gethostname(name, sizeof name) != 0)
		return ST_IO;
	name[sizeof name - 1] = '\0';
	if (name[0] == '\0' || strlen(name) >= cap)
		return ST_LIMIT;
	memcpy(ret, name, strlen(name) + 1);
	return ST_OK;
}

static bool system_resolve(void *arg, const char *host, char *ret, size_t cap)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	char text[ADDRESS_TEXT_MAX];
	struct addrinfo *found;
	union address first;

	(void)arg;
	if (getaddrinfo(host, NULL, &hints, &found) != 0)
		return false;
	first = address_from_sockaddr(found->ai_addr);
	freeaddrinfo(found);
	address_text(&first, text);
	config_snprintf(ret, cap, "%s", text);
	return true;
}

static bool system_is_local(void *arg, const char *address)
{
	struct ifaddrs *interfaces;
	union address target;
	bool local;

	(void)arg;
	if (!address_parse(address, 0, &target))
		return false;
	local = address_is_loopback(&target) || address_is_any(&target);
	if (local || getifaddrs(&interfaces) != 0)
		return local;
	for (const struct ifaddrs *i = interfaces; i != NULL && !local; i = i->ifa_next) {
		const union address interface_address =
		    i->ifa_addr == NULL ? (union address){0} : address_from_sockaddr(i->ifa_addr);

		local = address_is_same_host(&interface_address, &target);
	}
	freeifaddrs(interfaces);
	return local;
}

const struct config_host_ops config_host_system = {
    .hostname = system_hostname,
    .resolve = system_resolve,
    .is_local = system_is_local,
};
