/* This host's addresses, and the services on which every sandbox depends. Performs blocking I/O. */
#ifndef UPSTREAM_SANDBOX_HOST_NETWORK_H
#define UPSTREAM_SANDBOX_HOST_NETWORK_H

#include "upstream/sandbox/network.h"

enum { DNS_PORT = 53 };

/* Allow the name servers that are now in /etc/resolv.conf. */
void host_network_add_resolvers(struct network_policy *policy);
/* Return whether NAME=VALUE configures a proxy or a package registry. Performs no I/O. */
bool host_network_is_service_variable(const char *variable);
/* Allow the proxies and package registries that the NULL-terminated list of NAME=VALUE strings env
 * configures. */
void host_network_add_proxies(struct network_policy *policy, char *const *env);

/* Store whether an address belongs to this host. Returns false if its interfaces cannot be listed.
 */
bool host_network_find_local(const union address *address, bool *ret_is_local);
/* Return whether an address belongs to this host, or true if its interfaces cannot be listed. */
bool host_network_may_be_local(const union address *address);
/* Return whether a rule has a single port, at an address that may belong to this host. */
bool host_network_is_local_service(const struct network_rule *rule);

#endif
