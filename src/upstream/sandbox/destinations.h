/* Applies a sandbox's network policy to the current state of the host and the cluster. */
#ifndef UPSTREAM_SANDBOX_DESTINATIONS_H
#define UPSTREAM_SANDBOX_DESTINATIONS_H

#include "upstream/sandbox/attributes.h"
#include "upstream/sandbox/caller.h"
#include "upstream/sandbox/network.h"
#include "upstream/sandbox/socket_table.h"

/* What a sandbox may connect to. */
struct destinations {
	struct network_policy policy; /* without the name servers */
	int cluster_fd;               /* see cluster_file.h; -1 if there is no cluster */
	struct file_access files;     /* a Unix socket must be writable */
};

/* Copy a socket address of len bytes from the caller. Returns 0, -EINVAL or -EFAULT. */
int endpoint_read(const struct caller *caller, uint64_t address, uint32_t len,
                  struct endpoint *ret);

enum { DESTINATION_OWN = 1 }; /* allowed only while the sandbox itself has the port */

/* Return 0 or DESTINATION_OWN if the sandbox may send to an IP address, or report the denial and
 * return a negative errno value. An unspecified address in *to is replaced by the loopback address.
 */
int destinations_check(const struct destinations *destinations, struct endpoint *to, bool is_udp);
/* Likewise for binding to an IP address. Without a network, only loopback addresses are allowed. */
int destinations_check_bind(const struct destinations *destinations, struct endpoint *at);
/* Keep all sandboxes of the node from the local ports of this one's proxies, registries and
 * single-port rules, until the node restarts. */
void destinations_reserve_services(const struct destinations *destinations);
/* Return NULL if the sandbox may have a port of this host, or else a static text that continues
 * "the port, which". */
const char *destinations_find_reservation(const struct destinations *destinations, uint16_t port);
/* Report the denial and return false if the sandbox listens on a port that has been reserved
 * since. It must then end. */
bool destinations_check_listeners(const struct destinations *destinations);

#endif
